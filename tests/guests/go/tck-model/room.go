package main

import (
	"stead"

	"example.com/tck-model/gen/extras"
)

var join = stead.NewMethod[*extras.Note, *extras.Note]("extras.Rooms/Join")

var _ = stead.EventSourced[Room]("extras.Rooms", "rooms",
	stead.Connection("Join", (*Room).opened, (*Room).received, (*Room).closed),
	stead.Apply((*Room).said),
)

// Room greets each member with the last text.
type Room struct{ last string }

func (r *Room) opened(ctx *stead.Context, name *extras.Note) (*extras.Note, error) {
	join.Connections(ctx).Attach(ctx.ConnectionID(), name)
	return &extras.Note{Text: "last: " + r.last}, nil
}

func (r *Room) received(ctx *stead.Context, note *extras.Note) (*extras.Note, error) {
	room := join.Connections(ctx)
	if note.Text == "spam" {
		room.Close(ctx.ConnectionID(), stead.Reject(stead.PermissionDenied, "no spam"))
		return nil, nil
	}
	ctx.Emit(note)
	room.Broadcast(note)
	return nil, nil
}

func (r *Room) closed(ctx *stead.Context) error {
	room := join.Connections(ctx)
	name := &extras.Note{}
	room.Attachment(ctx.ConnectionID(), name)
	for _, id := range room.IDs() {
		room.Send(id, &extras.Note{Text: name.Text + " left"})
	}
	return nil
}

func (r *Room) said(note *extras.Note) { r.last = note.Text }
