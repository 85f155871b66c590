package core

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"stead/internal/picture"
)

// Entity is an event-sourced or value entity in memory.
type Entity struct {
	Function *Function
	ID       string
	Self     any
	// Stored is the state of a value entity, if it has one.
	Stored *Encoded
	// OnSlip gets the changes of a value's state that an update leaves out. Nobody looks for them while it is nil.
	OnSlip func(text string)
	// The copy of Stored that the last handler got, and may have changed.
	lent proto.Message
}

// NewEntity makes the entity before its first event.
func (f *Function) NewEntity(id string) *Entity { return &Entity{Function: f, ID: id, Self: f.New()} }

// Restore replaces the state by a snapshot, or by a value's stored state.
func (e *Entity) Restore(stored Encoded) error {
	if e.Function.Stored == nil {
		return errors.New(e.Function.Service + " has no stead.Snapshots")
	}
	state, err := decodeStored(e.Function.Stored, stored, "state")
	if err != nil {
		return err
	}
	if e.Function.Kind == Value {
		e.Stored = &stored
		e.lent = nil
		return nil
	}
	return e.Function.Restore(e.Self, state)
}

// Apply folds events into the state.
func (e *Entity) Apply(events []Encoded) error {
	apply := func(event *Event, message proto.Message) {
		if event.Apply != nil {
			event.Apply(e.Self, message)
		}
	}
	return eachAtItsTime(events, func(stored Encoded) error { return e.Function.read(stored, apply) })
}

// Snapshot returns nil if the entity has none.
func (e *Entity) Snapshot() *Encoded {
	if e.Function.Snapshot == nil {
		return nil
	}
	state := e.Function.Snapshot(e.Self)
	if IsNil(state) {
		return nil
	}
	encoded := Encode(state)
	return &encoded
}

// State returns the present command's copy of a value's state.
func (e *Entity) State() proto.Message {
	if e.lent == nil {
		e.lent = e.decode(e.Stored)
	}
	return e.lent
}

// Picture shows all that a handler can change.
func (e *Entity) Picture(fieldBytesMax int) picture.Picture {
	whole := picture.Of(e.Self, fieldBytesMax)
	if e.Function.Kind == Value {
		whole.Add("State()", e.State(), fieldBytesMax)
	}
	return whole
}

// Handle runs a command, and applies its events or its update.
func (e *Entity) Handle(turn *Turn) Outcome {
	if turn.Method == "stead.Picture" {
		return Outcome{Answer: Answer{HasReply: true, Reply: e.answerPicture(string(turn.Payload))}}
	}
	turn.Entity = e
	turn.EntityID = e.ID
	e.lent = nil
	answer, rejection := turn.run(e.Self)
	if rejection != nil {
		e.lent = nil
		turn.refuseStragglers()
		return Outcome{Rejection: rejection}
	}
	ShowEventTime(turn.NowMs)
	// The events are decoded as at a replay, so the state shares no memory with the handler's messages.
	if err := e.Apply(turn.Events); err != nil {
		panic(err)
	}
	if turn.Updated != nil {
		state := Encode(turn.Updated)
		turn.Change.Update = &state
	}
	if turn.Change != (Change{}) {
		e.lookForSlip(turn.Change.Update)
		e.Stored = turn.Change.Update
		e.lent = nil
	}
	outcome := Outcome{Answer: answer(), Effects: turn.effects, Events: turn.Events, Change: turn.Change}
	outcome.Timers = turn.Timers
	if turn.Erases {
		outcome.Timers = append(outcome.Timers, Timer{IsSet: true, Method: EraseOrder})
	} else if turn.Expiry != nil && !turn.Change.Deletes {
		outcome.Timers = append(outcome.Timers, *turn.Expiry)
	}
	turn.refuseStragglers()
	return outcome
}

func (e *Entity) answerPicture(form string) []byte {
	switch form {
	case "json":
		return e.Picture(picture.FieldBytesMax).JSON()
	case "watch-slips":
		// The mark is that of host/wasm/src/slips.rs.
		e.OnSlip = func(text string) { fmt.Fprintln(os.Stderr, "stead-slip:", text) }
	}
	return e.Picture(picture.FieldBytesMax).Lines()
}

func (e *Entity) decode(stored *Encoded) proto.Message {
	var data []byte
	if stored != nil {
		data = stored.Data
	}
	state, err := Decode(e.Function.Stored, data)
	if err != nil && stored != nil {
		panic(err)
	}
	return state
}

func (e *Entity) lookForSlip(update *Encoded) {
	if e.OnSlip == nil || e.lent == nil || update == nil {
		return
	}
	before := picture.Of(e.decode(e.Stored), picture.FieldBytesMax).Fields()
	after := picture.Of(e.decode(update), picture.FieldBytesMax).Fields()
	written := picture.Of(e.lent, picture.FieldBytesMax).Fields()
	for _, path := range slices.Sorted(maps.Keys(written)) {
		if written[path] != before[path] && after[path] == before[path] {
			// The keys of a map are users' data, and each would make a warning of its own.
			field, _, _ := strings.Cut(path, "[")
			e.OnSlip("State()." + field + " was changed, but the change is not stored: pass the state to ctx.Update, " +
				"or build a new message if the change is only for the response")
			return
		}
	}
}
