// Package stead is the SDK for writing Stead's functions in Go.
//
// A function is a service of a .proto file, and a struct whose methods handle its rpcs. Declare it in a package-level
// variable with [EventSourced], [Value], [Replicated], [Action] or [View]; a module's main never runs.
//
//	var Carts = stead.EventSourced[Cart]("shop.Carts", "cart",
//		stead.Handle("AddItem", (*Cart).AddItem),
//		stead.Apply((*Cart).itemAdded),
//	)
//
// The declaration lists the methods, because a search by reflection would keep the linker from dropping unused code.
// `stead build` and package steadtest compare it with the .proto file, and report each mistake with its line.
package stead

import (
	"reflect"

	"google.golang.org/protobuf/proto"

	_ "stead/internal/abi" // the module's exports
	"stead/internal/core"
)

// So many entities share a WebAssembly instance by default, and so one Go runtime.
const defaultShare = "64"

// Function is a declared function. Only package steadtest takes one.
type Function struct {
	//lint:ignore U1000 core.Declaration calls its promoted method.
	declared
}

// The alias hides the field, and lets the SDK's other packages reach it through package core.
type declared = core.Declared

// EventSourced declares an entity whose state, a T, follows from its events. Its handlers take a [*Context], read the
// state and emit events. Only the functions of [Apply] change the state.
//
// The service is a full name, such as "shop.Carts". The journal names the stored data, and must never change.
func EventSourced[T any](service, journal string, options ...Option) *Function {
	function := begin[T, *Context](core.EventSourced, service, journal)
	function.Set("share", defaultShare)
	return finish(function, options)
}

// Value declares an entity whose newest state, an S, is stored instead of events. Its handlers take a
// [*ValueContext], which has the state. T only carries the methods: its fields are not stored.
func Value[T any, S proto.Message](service, journal string, options ...Option) *Function {
	function := begin[T, *ValueContext[S]](core.Value, service, journal)
	function.Set("share", defaultShare)
	function.Stored = typeOf[S]()
	return finish(function, options)
}

// Replicated declares an entity of which every node has a copy. T is a struct of the types of package replicated. Its
// handlers take a [*ReplicatedContext].
func Replicated[T any](service, journal string, options ...Option) *Function {
	function := begin[T, *ReplicatedContext](core.Replicated, service, journal)
	function.DeclareFields()
	function.Bind = func(turn *core.Turn) any {
		entity := new(T)
		core.Bind(reflect.ValueOf(entity).Elem(), core.Location{Turn: turn})
		return entity
	}
	return finish(function, options)
}

// Action declares a stateless function, which may also be a consumer or a workflow's step. Its handlers take a
// [*ActionContext]. Each instance has one T and runs one call at a time, and may be lost after any call.
func Action[T any](service string, options ...Option) *Function {
	return finish(begin[T, *ActionContext](core.Action, service, service), options)
}

// View declares a table with a Row for each entity of a journal, which the functions of [UpdateRow] compute. The host
// answers the service's methods.
func View[Row proto.Message](service, journal string, options ...Option) *Function {
	function := core.NewFunction(core.CallSite(0), core.View, service, service)
	function.Set("journal", journal)
	function.Stored = typeOf[Row]()
	return finish(function, options)
}

// SetDescriptors gives the SDK the project's .proto files, as a serialized google.protobuf.FileDescriptorSet. The code
// that `stead generate` writes calls it.
func SetDescriptors(set string) { core.Descriptors = set }

func begin[T, C any](kind core.Kind, service, journal string) *core.Function {
	function := core.NewFunction(core.CallSite(1), kind, service, journal)
	function.Self = reflect.TypeFor[*T]()
	function.Context = reflect.TypeFor[C]()
	function.New = func() any { return new(T) }
	return function
}

func finish(function *core.Function, options []Option) *Function {
	if function.Stored == nil && (function.Kind == core.Value || function.Kind == core.View) {
		function.Fail(function.Site, "the stored type is an interface; use a pointer to a message")
	}
	for _, option := range options {
		option(function)
	}
	public := &Function{}
	*core.Declaration(public) = function
	return public
}

// typeOf returns a nil pointer, which is enough to name a message type and to make messages of it.
func typeOf[M proto.Message]() proto.Message {
	var none M
	return none
}
