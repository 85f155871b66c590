// Package replicated has the data of replicated entities. An entity declares them as exported fields, whose tags are
// their stored names:
//
//	type Article struct {
//		Views   replicated.Counter                                 `stead:"views"`
//		Ratings replicated.Map[string, replicated.Register[int64]] `stead:"ratings"`
//	}
//
// The data are in the host, and a field only points to them: change them by their methods, and never by assignment.
// Keys, elements and the values of registers are strings, []byte, bools, numbers of 32 or 64 bits, or messages. A change
// beyond a limit of the host ends the handler, and rejects the command with ResourceExhausted.
package replicated

import (
	"fmt"
	"reflect"

	"stead/internal/core"
)

// The alias hides the embedded field.
type handle = core.Handle

// shaped is implemented by each type of data. See core.ShapeOf.
type shaped interface {
	shape() (string, reflect.Type, error)
}

func init() {
	core.ShapeOf = func(data any) (string, reflect.Type, error) { return data.(shaped).shape() }
}

func locate(data handle) (core.Data, core.Place) {
	location := core.LocationOf(data)
	return location.Turn.Host.Data(), location.Place
}

// Counter is a number to which all nodes may add.
type Counter struct{ handle }

func (Counter) shape() (string, reflect.Type, error) { return "counter", nil, nil }

// Value returns the sum.
func (c Counter) Value() int64 {
	data, at := locate(c.handle)
	return data.Counter(at)
}

// Add adds a number, which may be negative, and returns the sum.
func (c Counter) Add(n int64) int64 {
	data, at := locate(c.handle)
	return data.CounterAdd(at, n)
}

// GrowCounter is a counter that only grows.
type GrowCounter struct{ handle }

func (GrowCounter) shape() (string, reflect.Type, error) { return "counter", nil, nil }

// Value returns the sum.
func (c GrowCounter) Value() int64 { return Counter(c).Value() }

// Add returns the sum. It panics for a negative number.
func (c GrowCounter) Add(n int64) int64 {
	if n < 0 {
		panic(fmt.Sprintf("a GrowCounter cannot add %d; use a Counter", n))
	}
	return Counter(c).Add(n)
}

// Flag is false at first, and stays true once a node has enabled it.
type Flag struct{ handle }

func (Flag) shape() (string, reflect.Type, error) { return "flag", nil, nil }

// Enabled reports whether a node has enabled the flag.
func (f Flag) Enabled() bool {
	data, at := locate(f.handle)
	return data.Flag(at)
}

// Enable sets the flag for ever.
func (f Flag) Enable() {
	data, at := locate(f.handle)
	data.FlagEnable(at)
}

// Clock decides which value of a register counts. Use one kind of clock for a register.
type Clock struct {
	kind   core.ClockKind
	custom int64
}

// Time lets the last value count.
func Time() Clock { return Clock{kind: core.ByTime} }

// ReverseTime lets the first value count.
func ReverseTime() Clock { return Clock{kind: core.ByReverseTime} }

// Custom lets the value with the greatest number count.
func Custom(n int64) Clock { return Clock{core.ByCustom, n} }

// CustomOrNext is Custom, but the number is at least one more than that of the present value.
func CustomOrNext(n int64) Clock { return Clock{core.ByCustomOrNext, n} }

// Register holds one value.
type Register[T any] struct{ handle }

func (Register[T]) shape() (string, reflect.Type, error) { return holding[T]("register", nil) }

// Get returns a copy of the value, and whether one was written.
func (r Register[T]) Get() (value T, ok bool) {
	data, at := locate(r.handle)
	if encoded, exists := data.Register(at); exists {
		return decode[T](encoded), true
	}
	return value, false
}

// Set is SetWith with [Time].
func (r Register[T]) Set(value T) bool { return r.SetWith(value, Time()) }

// SetWith writes a value, and reports whether it counts now. If not, nothing has changed.
func (r Register[T]) SetWith(value T, clock Clock) bool {
	data, at := locate(r.handle)
	return data.RegisterSet(at, encode(value, core.Marshal), clock.kind, clock.custom)
}

// Votes has one vote of each node of the cluster.
type Votes struct{ handle }

func (Votes) shape() (string, reflect.Type, error) { return "votes", nil, nil }

// Tally is the count of [Votes].
type Tally struct {
	For int
	// Voters are all nodes, whether they have voted or not.
	Voters int
	// Mine is the vote of the node that runs this command.
	Mine bool
}

// Tally counts the votes.
func (v Votes) Tally() Tally {
	data, at := locate(v.handle)
	votesFor, voters, mine := data.Votes(at)
	return Tally{votesFor, voters, mine}
}

// Vote sets the vote of the node that runs this command, until that node restarts or leaves the cluster.
func (v Votes) Vote(vote bool) {
	data, at := locate(v.handle)
	data.Vote(at, vote)
}
