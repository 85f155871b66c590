package steadtest

import (
	"cmp"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"stead"
	"stead/internal/core"
)

const (
	// A map with two keys has its other order in one range of eight, so this many replays miss it in 0.02 % of runs.
	replays       = 64
	fieldBytesMax = 16 << 20
	determinism   = "use neither the order of a map, random numbers nor package-level variables"
)

// Entity tests an event-sourced, value or replicated entity. A test may set its fields Now, a time.Time, and Settings, a
// map[string]string.
//
// The test fails if the state differs from that of a replay or of a restored snapshot. That finds a handler that
// changes the state, and a function of stead.Apply that depends on the order of a map.
type Entity struct {
	scenario
	id      string
	live    *core.Entity
	journal []core.Encoded
	timers  map[string]timer
	clients connections
	data    *data
	isGone  bool
}

// NewEntity checks the function's declaration, and makes an entity that has stored nothing.
func NewEntity(t testing.TB, function *stead.Function, id string) *Entity {
	t.Helper()
	entity := &Entity{scenario: newScenario(t, function, "NewEntity"), id: id, data: &data{}}
	entity.reset()
	t.Cleanup(entity.checkOften)
	return entity
}

// Given adds stored events, or sets the state of a value entity.
func (e *Entity) Given(messages ...proto.Message) *Entity {
	e.t.Helper()
	defer e.failOnPanic()
	if e.function.Kind == core.Replicated {
		e.t.Fatal("a replicated entity has no events; fill it with When")
	}
	for _, stored := range encodeAll(messages) {
		if e.function.Kind == core.Value {
			e.must(e.live.Restore(stored))
		} else {
			e.must(e.live.Apply([]core.Encoded{stored}))
			e.journal = append(e.journal, stored)
		}
	}
	e.check()
	return e
}

// When sends a command.
func (e *Entity) When(method string, request proto.Message, options ...stead.CallOption) *Result {
	e.t.Helper()
	return e.run(method, e.encode(method, request), options, nil)
}

// WithStreamTurn makes a call a turn of a replicated entity's streamed command.
func WithStreamTurn(turn stead.StreamTurn) stead.CallOption {
	return stead.WithMetadata(core.StreamTurn, string(turn))
}

// State returns a pointer to the struct of an event-sourced entity, or the message of a value entity.
func (e *Entity) State() any {
	if e.function.Kind == core.Value {
		return proto.Clone(e.live.State())
	}
	return e.live.Self
}

func (e *Entity) reset() {
	e.live = e.function.NewEntity(e.id)
	e.live.OnSlip = func(text string) { e.t.Error(text) }
	e.journal = nil
	e.timers = map[string]timer{}
}

// run takes the connection whose turn this is, or nil.
func (e *Entity) run(method string, payload []byte, options []stead.CallOption, from *Connection) *Result {
	e.t.Helper()
	defer e.failOnPanic()
	turn, host := e.newTurn(method, payload, options)
	_, isStream := turn.Lookup(core.StreamTurn)
	if e.function.Kind == core.Replicated {
		return host.result.conclude(e.replicate(turn, host), isStream)
	}
	host.connections = &connections{all: slices.Clone(e.clients.all), present: from}
	outcome := e.live.Handle(turn)
	e.journal = append(e.journal, outcome.Events...)
	e.check()
	if outcome.Change.Deletes {
		e.checkOften()
		e.reset()
	}
	if !turn.Erases {
		e.changeTimers(outcome.Timers)
	}
	e.settleConnections(host.connections, outcome)
	return host.result.conclude(outcome, isStream)
}

func (e *Entity) replicate(turn *core.Turn, host *host) core.Outcome {
	if e.isGone {
		return core.Outcome{Rejection: &stead.Rejection{Code: stead.NotFound, Message: "the entity was deleted"}}
	}
	host.data = e.data.clone()
	outcome := turn.Replicate(e.id)
	if outcome.Rejection == nil {
		e.data = host.data
		e.isGone = outcome.Change.Deletes
	}
	return outcome
}

func (e *Entity) checkOften() {
	e.t.Helper()
	for range replays {
		if !e.t.Failed() {
			e.check()
		}
	}
}

func (e *Entity) check() {
	e.t.Helper()
	if e.function.Kind == core.Replicated {
		return
	}
	replayed := e.function.NewEntity(e.id)
	if e.function.Kind == core.Value {
		replayed.Stored = e.live.Stored
		e.compare(replayed, "in the stored state", "only the message of ctx.Update is stored")
		return
	}
	e.must(replayed.Apply(e.journal))
	e.compare(replayed, "after a replay", "change the state only in the functions of stead.Apply, and there "+determinism)
	if snapshot := replayed.Snapshot(); snapshot != nil {
		e.compare(replayed, "after taking a snapshot", "that must not change the state")
		restored := e.function.NewEntity(e.id)
		e.must(restored.Restore(*snapshot))
		e.compare(restored, "after restoring a snapshot", "a snapshot must hold the whole state")
	}
}

func (e *Entity) compare(other *core.Entity, when, cure string) {
	e.t.Helper()
	live := e.live.Picture(fieldBytesMax).Fields()
	second := other.Picture(fieldBytesMax).Fields()
	if path, differs := firstDifference(live, second); differs {
		e.t.Fatalf("%s is %s, but %s %s; %s", path, cmp.Or(live[path], "absent"), cmp.Or(second[path], "absent"), when, cure)
	}
}

func (e *Entity) must(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}
