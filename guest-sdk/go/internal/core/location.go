package core

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Location is the place of replicated data in the entity of a turn.
type Location struct {
	Turn  *Turn
	Place Place
}

// Within returns the location of a field or a key.
func (l Location) Within(step string) Location {
	return Location{l.Turn, append(slices.Clip(l.Place), step)}
}

// KnownKeys has the encoded keys of a set or a map that a turn has seen. It may have removed some since.
type KnownKeys struct {
	// Unusual has those that are not canonical, by the result of Marshal for their values.
	Unusual map[string][]string
	// Partial has those with unknown fields, by the pointers of their decoded messages, which only look equal.
	Partial map[any]string
	// Unread has those that no search has decoded, by a hash. It is nil before the first search.
	Unread map[uint64][]string
}

// Keys returns the known keys of the set or map at this location.
func (l Location) Keys() *KnownKeys {
	if l.Turn.knownKeys == nil {
		l.Turn.knownKeys = map[string]*KnownKeys{}
	}
	place := fmt.Sprintf("%q", l.Place)
	if l.Turn.knownKeys[place] == nil {
		l.Turn.knownKeys[place] = &KnownKeys{Unusual: map[string][]string{}, Partial: map[any]string{}}
	}
	return l.Turn.knownKeys[place]
}

// Handle is embedded in each type of package replicated. Its methods are unexported, so they stay out of that API.
type Handle struct{ location Location }

func (h *Handle) bind(location Location) { h.location = location }

type bindable interface{ bind(Location) }

// LocationOf returns where a handle points.
func LocationOf(handle Handle) Location {
	turn := handle.location.Turn
	if turn == nil || Running != nil && Running != turn {
		panic("replicated data work only as the fields of the entity whose handler runs; do not make or keep them")
	}
	return handle.location
}

// ShapeOf is set by package replicated. For one of its types, it returns the kind and element as the host names them,
// and the type of a map's values.
var ShapeOf func(data any) (shape string, values reflect.Type, err error)

// Bind points replicated data, or a struct of them, to a location.
func Bind(data reflect.Value, location Location) {
	if isData(data.Type()) {
		data.Addr().Interface().(bindable).bind(location)
		return
	}
	for index := range data.NumField() {
		Bind(data.Field(index), location.Within(data.Type().Field(index).Tag.Get("stead")))
	}
}

func isData(kind reflect.Type) bool {
	_, isBindable := reflect.New(kind).Interface().(bindable)
	return isBindable && kind.PkgPath() == "stead/replicated"
}

// DeclareFields checks the struct of a replicated entity, and fills Fields with lines `PATH = KIND [ELEMENT]`.
func (f *Function) DeclareFields() {
	if isData(f.Self.Elem()) {
		f.Fail(f.Site, "%v is no entity; make it a field of a struct", f.Self.Elem())
	} else if err := f.declareData(f.Self.Elem(), nil, nil); err != nil {
		f.Fail(f.Site, "%v", err)
	}
}

func (f *Function) declareData(kind reflect.Type, path []string, outer []reflect.Type) error {
	// A struct may have a map of its own type.
	if slices.Contains(outer, kind) {
		return nil
	}
	name := strings.Join(path, ".")
	if isData(kind) {
		shape, values, err := ShapeOf(reflect.Zero(kind).Interface())
		if err != nil {
			return fmt.Errorf("the field %s %w", name, err)
		}
		f.Fields = append(f.Fields, name+" = "+shape)
		if values == nil {
			return nil
		}
		return f.declareData(values, append(path, "*"), append(outer, kind))
	}
	if kind.Kind() != reflect.Struct {
		return fmt.Errorf("%q is a %v, which is not replicated; use a type of package replicated", name, kind)
	}
	if len(path) > 0 {
		f.Fields = append(f.Fields, name+" = record")
		outer = append(outer, kind)
	}
	var tags []string
	for index := range kind.NumField() {
		field := kind.Field(index)
		tag := field.Tag.Get("stead")
		if !field.IsExported() || tag == "" || strings.ContainsAny(tag, " .,*-") || slices.Contains(tags, tag) {
			return fmt.Errorf("%v.%s must be exported, and needs a stored name of its own, as in `stead:%q`",
				kind, field.Name, strings.ToLower(field.Name))
		}
		tags = append(tags, tag)
		if err := f.declareData(field.Type, append(path, tag), outer); err != nil {
			return err
		}
	}
	return nil
}
