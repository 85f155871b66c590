package stead

import (
	"context"
	"reflect"

	"google.golang.org/protobuf/proto"

	"stead/internal/core"
	"stead/internal/schema"
)

// handlerContext is one of *Context, *ValueContext, *ReplicatedContext and *ActionContext.
type handlerContext interface {
	context.Context
	// of makes a context of the receiver's type. The receiver is nil.
	of(*core.Turn) any
}

// Handle declares the handler of a unary method, or of a replicated entity's streamed command. The name is that of the
// rpc. C is the context of the function's kind: [*Context], [*ValueContext], [*ReplicatedContext] or [*ActionContext].
//
// A nil response is the empty message, and in a stream no message. An error that has a [Rejection] refuses the call.
// Any other error is a crash, like a panic: the caller learns nothing of it, and `stead logs` shows it.
func Handle[T any, C handlerContext, In, Out proto.Message](name string, handler func(*T, C, In) (Out, error)) Option {
	kinds := []core.Kind{core.EventSourced, core.Value, core.Replicated, core.Action}
	return declare[T, C]("Handle", kinds, name, signature[In, Out](), unary(handler))
}

// ReplyWith lets a handler respond with the state after its events:
//
//	return stead.ReplyWith(func() *api.Total { return &api.Total{Cents: c.cents} })
func ReplyWith[Out proto.Message](compute func() Out) (Out, error) {
	var none Out
	return none, core.CallingTurn().ReplyWith(func() core.Answer { return core.ReplyOf(compute()) })
}

type runner = func(self any, turn *core.Turn) (proto.Message, error)

func unary[T any, C handlerContext, In, Out proto.Message](handler func(*T, C, In) (Out, error)) runner {
	return func(self any, turn *core.Turn) (proto.Message, error) {
		request, err := core.DecodeRequest(typeOf[In](), turn.Payload)
		if err != nil {
			return nil, err
		}
		return handler(self.(*T), contextOf[C](turn), request.(In))
	}
}

func contextOf[C handlerContext](turn *core.Turn) C {
	var none C
	return none.of(turn).(C)
}

func signature[In, Out proto.Message]() schema.Signature {
	return schema.Signature{In: core.NameOf(typeOf[In]()), Out: core.NameOf(typeOf[Out]())}
}

func declare[T, C any](option string, kinds []core.Kind, name string, types schema.Signature, run runner) Option {
	site := core.CallSite(1)
	return func(f *core.Function) {
		if !f.Allows(site, option, kinds...) {
			return
		}
		checkReceiver(f, site, reflect.TypeFor[*T]())
		if given := reflect.TypeFor[C](); given != f.Context {
			f.Fail(site, "the handler of %s takes a %v, but %s gives it a %v", name, given, f.Service, f.Context)
		}
		if first := f.Handlers[name]; first != nil {
			f.Fail(site, "%s has a handler already, at %v", name, first.Site)
		}
		f.Handlers[name] = &core.Handler{Signature: types, Site: site, Name: name, Run: run}
	}
}
