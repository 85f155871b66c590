package core

import (
	"bytes"
	"errors"

	"google.golang.org/protobuf/proto"

	"stead/internal/schema"
)

const deletedType = "stead.Deleted"

// UpdateRow computes a view's row after some events. The view sees its APPEND fields empty, and the result has all
// their elements.
func (f *Function) UpdateRow(id string, before *Encoded, events []Encoded) (Change, error) {
	f.appendedOnce.Do(func() { f.appended = schema.AppendedFields(Descriptors, NameOf(f.Stored)) })
	fold := rowFold{view: f, id: id}
	if before != nil {
		row, err := decodeStored(f.Stored, *before, "row")
		if err != nil {
			return Change{}, err
		}
		fold.keep(row)
	}
	if err := eachAtItsTime(events, fold.add); err != nil {
		return Change{}, err
	}
	if !fold.exists {
		return Change{Deletes: before != nil}, nil
	}
	after := append(fold.row, fold.elements...)
	if before != nil && bytes.Equal(before.Data, after) {
		return Change{}, nil
	}
	return Change{Update: &Encoded{NameOf(f.Stored), after}}, nil
}

// rowFold holds a row encoded between events, so the result does not depend on how the host batches them.
type rowFold struct {
	view   *Function
	id     string
	exists bool
	row    []byte
	// The encoded elements of the APPEND fields.
	elements []byte
}

func (r *rowFold) add(stored Encoded) error {
	if stored.Type == deletedType && r.view.Events[deletedType] == nil {
		r.keep(nil)
		return nil
	}
	existed := r.exists
	wasDeleted := false
	err := r.view.read(stored, func(event *Event, message proto.Message) {
		if event.Update != nil {
			r.keep(event.Update(r.id, r.lend(), message))
			wasDeleted = wasDeleted || !r.exists
		}
	})
	if existed && wasDeleted && r.exists && len(r.view.appended) > 0 {
		// The host would add the new elements to the old ones.
		return errors.New(stored.Type + " deletes the row and makes a new one, which cannot be stored with an " +
			"APPEND field; have it become only one of the two")
	}
	return err
}

func (r *rowFold) lend() proto.Message {
	if !r.exists {
		return r.view.Stored
	}
	row, err := Decode(r.view.Stored, r.row)
	if err != nil {
		panic(err)
	}
	return row
}

func (r *rowFold) keep(row proto.Message) {
	r.exists = !IsNil(row)
	if !r.exists {
		r.elements = nil
		return
	}
	fields := row.ProtoReflect()
	for _, number := range r.view.appended {
		if field := fields.Descriptor().Fields().ByNumber(number); fields.Has(field) {
			added := fields.New()
			added.Set(field, fields.Get(field))
			r.elements = append(r.elements, Marshal(added.Interface())...)
			fields.Clear(field)
		}
	}
	r.row = Marshal(row)
}
