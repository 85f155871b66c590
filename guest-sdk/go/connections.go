package stead

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"stead/internal/core"
)

// Connection declares the handlers of an entity's method that streams in both directions. The first gets the first
// message, the second each later one, and the third runs when the connection has ended. A response goes to the
// connection whose turn it is, unless it is nil. An error ends that connection.
func Connection[T any, C handlerContext, In, Out proto.Message](
	name string, opened, received func(*T, C, In) (Out, error), closed func(*T, C) error,
) Option {
	types := signature[In, Out]()
	types.StreamsIn = true
	types.StreamsOut = true
	run := func(self any, turn *core.Turn) (proto.Message, error) {
		switch reason, _ := turn.Lookup(core.StreamTurn); reason {
		case "opened":
			return unary(opened)(self, turn)
		case "message":
			return unary(received)(self, turn)
		case "closed":
			return nil, closed(self.(*T), contextOf[C](turn))
		}
		panic(name + " is a connection; in a test, open it with Connect")
	}
	site := core.CallSite(0)
	add := declare[T, C]("Connection", storedKinds, name, types, run)
	return func(f *core.Function) {
		if opened == nil || received == nil || closed == nil {
			f.Fail(site, "the connection %s needs all three handlers", name)
		}
		add(f)
	}
}

// ConnectionID returns the id of the connection whose turn this is. It panics in any other command.
func (c entityContext) ConnectionID() string {
	id, exists := c.turn.Lookup(core.ConnectionID)
	if !exists {
		panic("only the handlers of a connection have a ConnectionID")
	}
	return id
}

// Connections are an entity's connections of one method, whose clients receive an Out.
//
// Changes take effect in their order when the command's write is durable, and not at all if the command is rejected. A
// change of a connection that is not open does nothing.
type Connections[Out proto.Message] struct {
	turn   *core.Turn
	method string
}

// Connections returns the connections of this method, in any command of the entity that has them.
func (m Method[In, Out]) Connections(ctx context.Context) Connections[Out] {
	turn := core.TurnOf(ctx)
	if turn == nil || turn.Entity == nil || turn.Function.Service != m.service {
		panic("only an entity of " + m.service + " reaches its connections; call a command of that entity")
	}
	if handler := turn.Function.Handlers[m.name]; handler == nil || !handler.StreamsIn {
		panic(m.String() + " is no connection, because it does not stream in both directions")
	}
	return Connections[Out]{turn, m.name}
}

// IDs returns the open connections, oldest first. An id is unique for ever, and no secret.
func (c Connections[Out]) IDs() []string {
	var ids []string
	for _, connection := range c.host().ListOpen() {
		if connection.Method == c.method {
			ids = append(ids, connection.ID)
		}
	}
	return ids
}

// Send sends a message to one connection. The message is not stored.
func (c Connections[Out]) Send(id string, message Out) {
	if c.reaches(id) {
		c.host().Send(id, core.Marshal(message))
	}
}

// Broadcast sends a message to all connections but the named ones.
func (c Connections[Out]) Broadcast(message Out, except ...string) {
	c.host().Broadcast(c.method, core.Marshal(message), except)
}

// Attach replaces a connection's attachment, of at most 2 KiB. It is stored until the close, so a change costs a
// write. A connection outlasts a deploy, so keep the attachment's type compatible.
func (c Connections[Out]) Attach(id string, attachment proto.Message) {
	if c.reaches(id) {
		c.host().Attach(id, core.Marshal(attachment))
	}
}

// Attachment reads the attachment of an open connection, or of the one whose turn this is. For any other id, it empties
// the message and returns false.
func (c Connections[Out]) Attachment(id string, into proto.Message) bool {
	connection, isOpen := c.find(id)
	if err := core.Unmarshal(connection.Attachment, into); err != nil {
		panic(fmt.Sprintf("the attachment is not a valid %s: %v", core.NameOf(into), err))
	}
	return isOpen
}

// Close ends a connection behind the messages that it was sent. The reason is a rejection, or nil for a normal end.
func (c Connections[Out]) Close(id string, reason error) {
	status := &Rejection{}
	if reason != nil {
		status = core.RejectionOf(reason)
	}
	if status == nil {
		panic(fmt.Sprintf("Close takes nil or the result of stead.Reject, but got: %v", reason))
	}
	if c.reaches(id) {
		c.host().Close(id, status.Code, status.Message)
	}
}

func (c Connections[Out]) reaches(id string) bool {
	connection, isOpen := c.host().Find(id)
	if isOpen && connection.Method != c.method {
		c.turn.Host.Warn("the connections of " + c.method + " do not reach " + id + "; use those of " + connection.Method)
		return false
	}
	return isOpen
}

// An id may come from a client, and a connection of another method has other types.
func (c Connections[Out]) find(id string) (core.Connection, bool) {
	if connection, exists := c.host().Find(id); exists && connection.Method == c.method {
		return connection, true
	}
	return core.Connection{}, false
}

func (c Connections[Out]) host() core.Connections {
	c.turn.MustBeOpen("a method of Connections")
	return c.turn.Host.Connections()
}
