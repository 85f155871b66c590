// An entity that holds items. Each id has one, with a history of its own.
package main

import (
	"stead"

	api "example.com/my-sample/gen/my_sample"
	"example.com/my-sample/gen/my_sample/stored"
)

//go:generate stead generate

var entity = stead.EventSourced[MySample]("my_sample.MySample", "my-sample",
	stead.Handle("Add", (*MySample).Add),
	stead.Handle("Get", (*MySample).Get),
	stead.Apply((*MySample).itemAdded),
	stead.Snapshots((*MySample).snapshot, (*MySample).restore),
)

type MySample struct {
	quantities map[string]uint32
}

// Add decides, as every handler does: it rejects the command, or emits events.
func (s *MySample) Add(ctx *stead.Context, add *api.AddToMySample) (*api.MySampleContents, error) {
	if add.Item == "" || add.Quantity == 0 {
		return nil, stead.Reject(stead.InvalidArgument, "name an item and a quantity of at least 1")
	}
	ctx.Emit(&stored.ItemAdded{Item: add.Item, Quantity: add.Quantity})
	return stead.ReplyWith(s.contents)
}

func (s *MySample) Get(*stead.Context, *api.GetMySample) (*api.MySampleContents, error) {
	return s.contents(), nil
}

func (s *MySample) contents() *api.MySampleContents {
	return &api.MySampleContents{Items: s.quantities}
}

// itemAdded is the only place where the state changes: now, and whenever the entity is loaded again.
func (s *MySample) itemAdded(event *stored.ItemAdded) {
	if s.quantities == nil {
		s.quantities = map[string]uint32{}
	}
	s.quantities[event.Item] += event.Quantity
}

func (s *MySample) snapshot() *stored.Items {
	return &stored.Items{Quantities: s.quantities}
}

func (s *MySample) restore(items *stored.Items) error {
	s.quantities = items.Quantities
	return nil
}

// Go needs this function, but Stead never calls it.
func main() {}
