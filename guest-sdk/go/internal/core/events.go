package core

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
)

// Event says how an entity or a view reads one type of event. One without functions is ignored.
type Event struct {
	Site Site
	// Type is a nil pointer.
	Type   proto.Message
	Apply  func(self any, event proto.Message)
	Update func(id string, row, event proto.Message) proto.Message
	// Become converts an older event to events of the types in Successors.
	Become     func(event proto.Message) []proto.Message
	Successors []string
}

// AddEvent declares a type of event.
func (f *Function) AddEvent(event *Event) {
	name := NameOf(event.Type)
	if name == "" {
		f.Fail(event.Site, "the event's type is an interface; declare a function for each type of message")
		return
	}
	if first := f.Events[name]; first != nil {
		f.Fail(event.Site, "%s reads %s already, at %v", f.Service, name, first.Site)
	}
	f.Events[name] = event
}

// read visits a stored event, or the events that it has become.
func (f *Function) read(stored Encoded, visit func(*Event, proto.Message)) error {
	event := f.Events[stored.Type]
	if event == nil {
		return fmt.Errorf("no event of %s: one is of type %s", f.Service, stored.Type)
	}
	message, err := Decode(event.Type, stored.Data)
	if err != nil {
		return err
	}
	f.convert(event, message, visit)
	return nil
}

func (f *Function) convert(event *Event, message proto.Message, visit func(*Event, proto.Message)) {
	if event.Become == nil {
		visit(event, message)
		return
	}
	for _, newer := range event.Become(message) {
		if IsNil(newer) {
			continue
		}
		if !slices.Contains(event.Successors, NameOf(newer)) {
			panic(faultAt(event.Site, "the function returned a %s; list it among the successors", NameOf(newer)))
		}
		f.convert(f.Events[NameOf(newer)], newer, visit)
	}
}

func (f *Function) presentTypes(name string) []string {
	if f.Events[name].Become == nil {
		return []string{name}
	}
	var names []string
	for _, successor := range f.Events[name].Successors {
		names = append(names, f.presentTypes(successor)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (f *Function) checkEvents() error {
	if f.Kind == View && len(f.Events) == 0 {
		return faultAt(f.Site, "the view %s reads no events; add stead.UpdateRow", f.Service)
	}
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(f.Events)) {
		faults = append(faults, f.checkSuccessors([]string{name}))
	}
	return errors.Join(faults...)
}

func (f *Function) checkSuccessors(path []string) error {
	event := f.Events[path[len(path)-1]]
	for _, name := range event.Successors {
		if f.Events[name] == nil {
			return faultAt(event.Site, "the function returns a %s, which is no event of %s", name, f.Service)
		}
		if slices.Contains(path, name) {
			return faultAt(event.Site, "the functions for older events lead in a circle: %v", path)
		}
		if err := f.checkSuccessors(append(path, name)); err != nil {
			return err
		}
	}
	return nil
}
