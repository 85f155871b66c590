// Package steadtest runs one function in plain `go test`, without a host and without WebAssembly.
//
//	cart := steadtest.NewEntity(t, Carts, "ada")
//	cart.Given(&stored.ItemAdded{Product: "kettle"})
//	cart.When("RemoveItem", &api.Remove{Product: "kettle"}).Emits(&stored.ItemRemoved{Product: "kettle"})
//	cart.When("RemoveItem", &api.Remove{Product: "kettle"}).Rejects(stead.NotFound)
//
// Effects, forwards and atomic calls are recorded, and not run. The kit applies neither the host's limits nor its rules
// of access. A crash, a warning, and a rejection that the test never looks at fail the test.
package steadtest

import (
	"context"
	"runtime/debug"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"stead"
	"stead/internal/core"
)

// scenario is the part that entities and actions share.
type scenario struct {
	// Now is the time that ctx.Now returns. It begins at 2030-01-01T00:00:00Z.
	Now time.Time
	// Settings are those of the deploy.
	Settings map[string]string

	t        testing.TB
	function *core.Function
	commands int
}

// WithCaller gives a call the claim "sub".
func WithCaller(name string) stead.CallOption { return WithClaim("sub", name) }

// WithClaim gives a call a claim, as if the host had found it in a token.
func WithClaim(name string, values ...string) stead.CallOption {
	return func(call *stead.Call) {
		call.Metadata[core.ClaimPrefix+name] = values
	}
}

func newScenario(t testing.TB, public *stead.Function, constructor string) scenario {
	t.Helper()
	function := *core.Declaration(public)
	if err := core.Check(function); err != nil {
		t.Fatal(err)
	}
	fitting := "NewEntity"
	switch function.Kind {
	case core.Action:
		fitting = "NewAction"
	case core.View:
		fitting = "NewView"
	}
	if constructor != fitting {
		t.Fatalf("the kind of %s is %q; test it with %s", function.Service, function.Kind, fitting)
	}
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	return scenario{Now: start, Settings: map[string]string{}, t: t, function: function}
}

// encode checks that the method takes this request.
func (s *scenario) encode(method string, request proto.Message) []byte {
	s.t.Helper()
	if wanted := s.handler(method).In; core.NameOf(request) != wanted {
		s.t.Fatalf("%s takes a %s, not a %T", method, wanted, request)
	}
	return core.Marshal(request)
}

func (s *scenario) handler(method string) *core.Handler {
	s.t.Helper()
	handler := s.function.Handlers[method]
	if handler == nil {
		s.t.Fatalf("%s has no handler for %q", s.function.Service, method)
	}
	return handler
}

func (s *scenario) newTurn(method string, payload []byte, options []stead.CallOption) (*core.Turn, *host) {
	s.t.Helper()
	call := stead.Call{Metadata: stead.Metadata{}}
	for name, value := range s.Settings {
		call.Metadata[core.SettingPrefix+name] = []string{value}
	}
	for _, option := range options {
		option(&call)
	}
	s.commands++
	id := call.Metadata.Get(core.IdempotencyKey)
	if id == "" {
		id = "command-" + strconv.Itoa(s.commands)
	}
	metadata := core.NewTarget("", method, nil, call.Metadata).Metadata
	command := core.Command{Method: method, Payload: payload, Metadata: metadata, ID: id, NowMs: s.Now.UnixMilli()}
	host := &host{t: s.t, result: newResult(s.t, s.handler(method))}
	return &core.Turn{Context: context.Background(), Command: command, Host: host, Function: s.function}, host
}

// failOnPanic is deferred, so that a crash ends one test and not all.
func (s *scenario) failOnPanic() {
	s.t.Helper()
	if value := recover(); value != nil {
		s.t.Fatalf("%s crashed: %v\n%s", s.function.Service, value, debug.Stack())
	}
}

func encodeAll(messages []proto.Message) (encoded []core.Encoded) {
	for _, message := range messages {
		encoded = append(encoded, core.Encode(message))
	}
	return encoded
}
