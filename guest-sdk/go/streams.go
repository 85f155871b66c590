package stead

import (
	"io"

	"google.golang.org/protobuf/proto"

	"stead/internal/core"
)

var onlyActions = []core.Kind{core.Action}

// ServerStream declares an action's handler for a method that streams its response. An error ends the stream with its
// status.
func ServerStream[T any, In, Out proto.Message](
	name string, handler func(*T, *ActionContext, In, *Sender[Out]) error,
) Option {
	types := signature[In, Out]()
	types.StreamsOut = true
	run := unary(func(self *T, ctx *ActionContext, request In) (proto.Message, error) {
		return nil, handler(self, ctx, request, &Sender[Out]{ctx.turn})
	})
	return declare[T, *ActionContext]("ServerStream", onlyActions, name, types, run)
}

// ClientStream declares an action's handler for a method whose request is a stream.
func ClientStream[T any, In, Out proto.Message](
	name string, handler func(*T, *ActionContext, *Receiver[In]) (Out, error),
) Option {
	types := signature[In, Out]()
	types.StreamsIn = true
	run := func(self any, turn *core.Turn) (proto.Message, error) {
		return handler(self.(*T), contextOf[*ActionContext](turn), &Receiver[In]{turn})
	}
	return declare[T, *ActionContext]("ClientStream", onlyActions, name, types, run)
}

// BidiStream declares an action's handler for a method that streams in both directions. For an entity, see
// [Connection].
func BidiStream[T any, In, Out proto.Message](
	name string, handler func(*T, *ActionContext, *Receiver[In], *Sender[Out]) error,
) Option {
	types := signature[In, Out]()
	types.StreamsIn = true
	types.StreamsOut = true
	run := func(self any, turn *core.Turn) (proto.Message, error) {
		return nil, handler(self.(*T), contextOf[*ActionContext](turn), &Receiver[In]{turn}, &Sender[Out]{turn})
	}
	return declare[T, *ActionContext]("BidiStream", onlyActions, name, types, run)
}

// Receiver is a streamed request.
type Receiver[In proto.Message] struct{ turn *core.Turn }

// Recv waits for the next message. It returns io.EOF at the end of the request.
func (r *Receiver[In]) Recv() (In, error) {
	var none In
	payload, err := r.turn.Receive()
	if err != nil && err != io.EOF && !r.turn.Function.Handlers[r.turn.Method].StreamsOut {
		// A loop that ends at any error takes a part of the request for the whole.
		return none, r.turn.Watch(err, core.CallSite(0))
	}
	if err != nil {
		return none, err
	}
	request, err := core.DecodeRequest(none, payload)
	if err != nil {
		return none, r.turn.Watch(err, core.CallSite(0))
	}
	return request.(In), nil
}

// Sender is a streamed response.
type Sender[Out proto.Message] struct{ turn *core.Turn }

// Send starts the effects that were added before it, and sends a message unless that is nil. It waits while the caller
// reads too slowly, and fails when the caller has gone.
func (s *Sender[Out]) Send(message Out) error { return s.respond(core.ReplyOf(message)) }

// Forward is Send with the response of another function.
func (s *Sender[Out]) Forward(call Call) error {
	target := call.target()
	return s.respond(core.Answer{Forward: &target})
}

// A handler may ignore that its caller has gone, but not that a message is missing.
func (s *Sender[Out]) respond(answer core.Answer) error {
	err := s.turn.Respond(answer)
	if code := CodeOf(err); code == OK || code == Canceled || code == DeadlineExceeded {
		return err
	}
	return s.turn.Watch(err, core.CallSite(1))
}
