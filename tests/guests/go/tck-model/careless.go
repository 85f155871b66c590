package main

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	dice "math/rand/v2"
	"time"

	"stead"

	"example.com/tck-model/gen/extras"
)

var _ = stead.EventSourced[Careless]("extras.Careless", "careless",
	stead.New(func() *Careless {
		_ = rand.Text()
		return &Careless{}
	}),
	stead.Handle("Count", (*Careless).handle),
	stead.Apply((*Careless).counted),
)

func init() { slog.Info("printed in init") }

// Careless makes the mistakes that the host must find, and does what only looks like one.
type Careless struct {
	count int
	order []int
}

func (c *Careless) handle(ctx *stead.Context, note *extras.Note) (*extras.Note, error) {
	switch note.Text {
	case "handler":
		c.count += 10
	case "nil":
		var absent *Careless
		absent.count++
	case "token":
		return &extras.Note{Text: rand.Text()}, nil
	case "dice":
		return &extras.Note{Text: fmt.Sprint(dice.Uint64())}, nil
	case "now":
		return &extras.Note{Text: fmt.Sprint(time.Now().Equal(ctx.Now()))}, nil
	case "any key":
		for key := range map[int]bool{1: true, 2: true, 3: true, 4: true} {
			return &extras.Note{Text: fmt.Sprint(key)}, nil
		}
	case "log":
		fmt.Println("no text: \xff")
		slog.Info("counting", "id", note.Id)
	}
	ctx.Emit(note)
	return stead.ReplyWith(func() *extras.Note { return &extras.Note{Text: fmt.Sprint(c.count)} })
}

func (c *Careless) counted(note *extras.Note) {
	c.count++
	switch note.Text {
	case "small map":
		for key := range map[int]bool{1: true, 2: true, 3: true} {
			c.order = append(c.order, key)
		}
	case "map":
		numbers := map[int]bool{}
		for number := range 2 {
			numbers[number] = true
		}
		for number := range numbers {
			c.order = append(c.order, number)
		}
	}
}
