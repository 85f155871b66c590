package steadtest

import (
	"maps"
	"slices"

	"stead/internal/core"
)

// data implements core.Data for a cluster of one node, as a tree. A set is a map whose values are flags.
type data struct {
	isWritten bool
	// A counter's sum, or a register's clock.
	number   int64
	flag     bool
	value    string
	children map[string]*data
}

func (d *data) clone() *data {
	copied := *d
	copied.children = map[string]*data{}
	for key, child := range d.children {
		copied.children[key] = child.clone()
	}
	return &copied
}

// A key is there as long as something was written at its place and not removed.
func (d *data) exists() bool { return d.isWritten || len(d.keys()) > 0 }

func (d *data) keys() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.children)), func(key string) bool { return !d.children[key].exists() })
}

func (d *data) child(key string) *data {
	if d.children[key] == nil {
		d.children[key] = &data{children: map[string]*data{}}
	}
	return d.children[key]
}

func (d *data) read(at core.Place) *data {
	for _, step := range at {
		d = d.child(step)
	}
	return d
}

func (d *data) write(at core.Place) *data {
	node := d.read(at)
	node.isWritten = true
	return node
}

func (d *data) Counter(at core.Place) int64 { return d.read(at).number }

func (d *data) CounterAdd(at core.Place, n int64) int64 {
	if n != 0 {
		d.write(at).number += n
	}
	return d.Counter(at)
}

func (d *data) Flag(at core.Place) bool       { return d.read(at).flag }
func (d *data) FlagEnable(at core.Place)      { d.write(at).flag = true }
func (d *data) Vote(at core.Place, vote bool) { d.write(at).flag = vote }

func (d *data) Votes(at core.Place) (votesFor, voters int, mine bool) {
	if d.Flag(at) {
		return 1, 1, true
	}
	return 0, 1, false
}

func (d *data) Register(at core.Place) (string, bool) { return d.read(at).value, d.read(at).isWritten }

func (d *data) RegisterSet(at core.Place, value string, clock core.ClockKind, custom int64) bool {
	register := d.read(at)
	if register.isWritten {
		if clock == core.ByReverseTime || clock == core.ByCustom && custom < register.number {
			return false
		}
		if clock == core.ByCustomOrNext {
			custom = max(custom, register.number+1)
		}
	}
	register.isWritten = true
	register.value = value
	register.number = custom
	return true
}

func (d *data) MapSize(at core.Place) int                  { return len(d.read(at).keys()) }
func (d *data) MapContains(at core.Place, key string) bool { return d.read(at).child(key).exists() }
func (d *data) MapClear(at core.Place)                     { clear(d.read(at).children) }

func (d *data) MapKeys(at core.Place, after *string) []string {
	return slices.DeleteFunc(d.read(at).keys(), func(key string) bool { return after != nil && key <= *after })
}

func (d *data) MapRemove(at core.Place, key string) bool {
	existed := d.MapContains(at, key)
	delete(d.read(at).children, key)
	return existed
}

func (d *data) SetSize(at core.Place) int                         { return d.MapSize(at) }
func (d *data) SetContains(at core.Place, element string) bool    { return d.MapContains(at, element) }
func (d *data) SetElements(at core.Place, after *string) []string { return d.MapKeys(at, after) }
func (d *data) SetRemove(at core.Place, element string) bool      { return d.MapRemove(at, element) }
func (d *data) SetClear(at core.Place)                            { d.MapClear(at) }
func (d *data) SetAdd(at core.Place, element string) bool         { return d.SetInsert(at, element) }

func (d *data) SetInsert(at core.Place, element string) bool {
	isNew := !d.SetContains(at, element)
	d.read(at).child(element).isWritten = true
	return isNew
}
