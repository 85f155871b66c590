package replicated

import (
	"math"
	"reflect"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"stead/internal/core"
)

// olderData is one set or map that another SDK has filled, which the test kit cannot do.
type olderData struct {
	core.Data
	keys     []string
	listings int
	warnings int
}

type olderHost struct {
	core.Host
	data *olderData
}

func (h olderHost) Data() core.Data { return h.data }
func (h olderHost) Warn(string)     { h.data.warnings++ }

func (d *olderData) SetContains(_ core.Place, key string) bool     { return slices.Contains(d.keys, key) }
func (d *olderData) SetInsert(at core.Place, key string) bool      { return !d.SetContains(at, key) }
func (d *olderData) SetAdd(at core.Place, key string) bool         { return d.SetInsert(at, key) }
func (d *olderData) MapContains(at core.Place, key string) bool    { return d.SetContains(at, key) }
func (d *olderData) MapRemove(at core.Place, key string) bool      { return d.SetRemove(at, key) }
func (d *olderData) MapKeys(at core.Place, after *string) []string { return d.SetElements(at, after) }
func (d *olderData) Flag(at core.Place) bool                       { return d.SetContains(nil, at[1]) }

func (d *olderData) SetRemove(at core.Place, key string) bool {
	existed := d.SetContains(at, key)
	d.keys = slices.DeleteFunc(d.keys, func(stored string) bool { return stored == key })
	return existed
}

func (d *olderData) SetElements(_ core.Place, after *string) []string {
	if after != nil {
		return nil
	}
	d.listings++
	return slices.Clone(d.keys)
}

func filled[C any](keys ...string) (collection C, data *olderData) {
	data = &olderData{keys: keys}
	turn := &core.Turn{Host: olderHost{data: data}}
	core.Bind(reflect.ValueOf(&collection).Elem(), core.Location{Turn: turn, Place: core.Place{"tags"}})
	return collection, data
}

func isFound[T any](t *testing.T, value T, stored string) {
	t.Helper()
	set, data := filled[Set[T]](stored)
	if !set.Contains(value) || set.Add(value) || GrowSet[T](set).Add(value) || !set.Remove(value) || set.Contains(value) {
		t.Errorf("a set misses %q", stored)
	}
	if data.listings != 1 {
		t.Errorf("the set was listed %d times", data.listings)
	}
	flags, _ := filled[Map[T, Flag]](stored)
	if !flags.Contains(value) || !flags.At(value).Enabled() || !flags.Remove(value) || flags.Contains(value) {
		t.Errorf("a map misses %q", stored)
	}
}

const (
	entryA = "\x0a\x03\x0a\x01a"
	entryB = "\x0a\x03\x0a\x01b"
)

func bothEntries() *structpb.Struct {
	return &structpb.Struct{Fields: map[string]*structpb.Value{"a": {}, "b": {}}}
}

func TestTheKeysOfOlderSDKsAreFound(t *testing.T) {
	isFound(t, math.Copysign(0, -1), "\x09\x00\x00\x00\x00\x00\x00\x00\x80")
	isFound(t, bothEntries(), entryB+entryA)
	isFound(t, bothEntries(), "\x0a\x05\x0a\x01b\x12\x00"+"\x0a\x05\x0a\x01a\x12\x00")
	// The field 3 is declared before the field 2.
	isFound(t, &descriptorpb.FieldDescriptorProto{Number: proto.Int32(1), Extendee: proto.String("a")}, "\x18\x01\x12\x01a")
	nested, _ := structpb.NewValue(map[string]any{"a": true, "b": true})
	isFound(t, nested, "\x2a\x12"+"\x0a\x07\x0a\x01b\x12\x02\x20\x01"+"\x0a\x07\x0a\x01a\x12\x02\x20\x01")
}

func TestRemoveTakesEveryEncoding(t *testing.T) {
	set, data := filled[Set[*structpb.Struct]](entryA, entryA+entryB, entryB+entryA)
	set.Remove(bothEntries())
	if !slices.Equal(data.keys, []string{entryA}) {
		t.Errorf("%q are left", data.keys)
	}
}

func TestAYieldedElementIsReportedAndRemovedWhateverItsEncoding(t *testing.T) {
	// These have a written default, reversed fields, and an unknown field.
	for _, stored := range []string{"\x08\x01\x10\x00", "\x10\x01\x08\x01", "\x08\x01\x18\x01"} {
		set, data := filled[Set[*durationpb.Duration]](stored)
		for element := range set.All() {
			set.Remove(element)
		}
		if len(data.keys) > 0 || data.warnings == 0 {
			t.Errorf("%q are left, with %d warnings", data.keys, data.warnings)
		}
	}
}

func TestKeysThatDifferInAnUnknownFieldStayApart(t *testing.T) {
	flags, data := filled[Map[*durationpb.Duration, Flag]]("", "\x18\x01", "\x18\x02")
	flags.Remove(slices.Collect(flags.Keys())[1])
	if !slices.Equal(data.keys, []string{"", "\x18\x02"}) {
		t.Errorf("%q are left", data.keys)
	}
}

func TestAnOrdinaryKeyNeedsNoSearch(t *testing.T) {
	set, data := filled[Set[*durationpb.Duration]]("\x08\x01")
	if set.Contains(&durationpb.Duration{Seconds: 2}) || data.listings > 0 {
		t.Errorf("the set was listed %d times", data.listings)
	}
	if len(slices.Collect(set.All())) != 1 || data.warnings > 0 {
		t.Errorf("%d warnings", data.warnings)
	}
}
