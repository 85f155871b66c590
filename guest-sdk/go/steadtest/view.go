package steadtest

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"stead"
	"stead/internal/core"
	"stead/internal/picture"
)

// View tests the rows of a view. Its queries need a host.
type View struct {
	scenario scenario
	rows     map[string]*core.Encoded
}

// NewView checks the function's declaration, and makes an empty table.
func NewView(t testing.TB, function *stead.Function) *View {
	t.Helper()
	return &View{newScenario(t, function, "NewView"), map[string]*core.Encoded{}}
}

// Given passes events of an entity to the view. It does so several times, and fails the test if the rows differ.
func (v *View) Given(entityID string, events ...proto.Message) *View {
	t := v.scenario.t
	t.Helper()
	defer v.scenario.failOnPanic()
	before := v.rows[entityID]
	for attempt := range replays {
		change, err := v.scenario.function.UpdateRow(entityID, before, encodeAll(events))
		if err != nil {
			t.Fatal(err)
		}
		previous := v.Row(entityID)
		v.rows[entityID] = before
		if change != (core.Change{}) {
			v.rows[entityID] = change.Update
		}
		if attempt > 0 && !areSameRows(previous, v.Row(entityID)) {
			t.Fatalf("the same events give the rows {%v} and {%v}; %s", previous, v.Row(entityID), determinism)
		}
	}
	return v
}

// Row returns an entity's row with all elements of its APPEND fields, or nil.
func (v *View) Row(entityID string) proto.Message {
	row := v.rows[entityID]
	if row == nil {
		return nil
	}
	return decode(row.Type, row.Data)
}

// HasRow asserts an entity's row, or with nil that it has none.
func (v *View) HasRow(entityID string, want proto.Message) *View {
	v.scenario.t.Helper()
	compareMessages(v.scenario.t, "the rows of "+entityID, []proto.Message{v.Row(entityID)}, []proto.Message{want})
	return v
}

func areSameRows(one, other proto.Message) bool {
	if proto.Equal(one, other) {
		return true
	}
	if one == nil || other == nil {
		return false
	}
	_, differs := firstDifference(picture.Of(one, fieldBytesMax).Fields(), picture.Of(other, fieldBytesMax).Fields())
	return !differs
}
