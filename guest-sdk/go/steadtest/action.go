package steadtest

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"stead"
	"stead/internal/core"
	"stead/internal/wire"
)

// Action tests an action or an HTTP handler. A test may also set its fields Now, a time.Time, and Settings, a
// map[string]string. Its outgoing HTTP requests are real, so point them at an httptest.Server.
type Action struct {
	scenario
	// Secrets are those that the deploy has granted.
	Secrets map[string]string

	self  any
	stubs map[string]func(payload []byte, caller Caller) (proto.Message, error)
}

// Caller describes a call that a stub gets.
type Caller struct {
	Metadata stead.Metadata
	// Claims are those of CallAs, and otherwise nil.
	Claims stead.Claims
}

// NewAction checks the function's declaration, and makes an instance of it.
func NewAction(t testing.TB, function *stead.Function) *Action {
	t.Helper()
	action := &Action{scenario: newScenario(t, function, "NewAction"), Secrets: map[string]string{}}
	action.self = action.function.New()
	action.stubs = map[string]func([]byte, Caller) (proto.Message, error){}
	return action
}

// Stub answers the action's calls of a method. A call without a stub fails the test.
func Stub[In, Out proto.Message](action *Action, method stead.Method[In, Out], stub func(In, Caller) (Out, error)) {
	action.stubs[method.String()] = func(payload []byte, caller Caller) (proto.Message, error) {
		var none In
		return stub(decode(core.NameOf(none), payload).(In), caller)
	}
}

// When calls a method with one request.
func (a *Action) When(method string, request proto.Message, options ...stead.CallOption) *Result {
	a.t.Helper()
	return a.WhenStream(method, []proto.Message{request}, options...)
}

// WhenStream calls a method whose request is a stream.
func (a *Action) WhenStream(method string, requests []proto.Message, options ...stead.CallOption) *Result {
	a.t.Helper()
	defer a.failOnPanic()
	turn, host := a.newTurn(method, nil, options)
	host.action = a
	for _, request := range requests {
		host.requests = append(host.requests, a.encode(method, request))
	}
	handler := a.handler(method)
	if !handler.StreamsIn {
		if len(requests) != 1 {
			a.t.Fatalf("%s takes one request, not %d", method, len(requests))
		}
		turn.Payload = host.requests[0]
	}
	return host.result.conclude(turn.Act(a.self), handler.StreamsOut)
}

// Serve sends an HTTP handler a request, as httptest.NewRequest makes it. The result has the effects and the hand-over.
// Cancel the request's context to end an endless stream.
func (a *Action) Serve(request *http.Request, options ...stead.CallOption) (*httptest.ResponseRecorder, *Result) {
	a.t.Helper()
	defer a.failOnPanic()
	if !a.function.IsHTTP {
		a.t.Fatalf("%s is no HTTP handler; call it with When", a.function.Service)
	}
	turn, host := a.newTurn("Handle", a.encodeHTTP(request), options)
	turn.Context = request.Context()
	host.action = a
	outcome := turn.Act(nil)
	response := httptest.NewRecorder()
	response.Code = http.StatusInternalServerError
	for _, piece := range append(host.pieces, outcome.Answer.Reply) {
		for _, header := range piece.All(wire.ResponseHeaders) {
			response.Header().Add(string(header.Get(wire.HeaderName)), string(header.Get(wire.HeaderValue)))
		}
		if status := piece.Number(wire.ResponseStatus); status != 0 {
			response.WriteHeader(int(status))
		}
		response.Body.Write(piece.Get(wire.ResponseBody))
	}
	response.Flushed = len(host.pieces) > 0
	outcome.Answer = core.Answer{}
	return response, host.result.conclude(outcome, true)
}

func (a *Action) encodeHTTP(request *http.Request) wire.Message {
	a.t.Helper()
	scheme := "http"
	if request.TLS != nil {
		scheme = "https"
	}
	address, _, _ := net.SplitHostPort(request.RemoteAddr)
	head := wire.Message{}.
		With(wire.RequestMethod, []byte(request.Method)).
		With(wire.RequestScheme, []byte(scheme)).
		With(wire.RequestAuthority, []byte(request.Host)).
		With(wire.RequestTarget, []byte(request.URL.RequestURI())).
		With(wire.RequestClientAddress, []byte(address)).
		With(wire.RequestVersion, []byte("1.1"))
	for name, values := range request.Header {
		for _, value := range values {
			head = head.With(wire.RequestHeaders, wire.Header(strings.ToLower(name), value))
		}
	}
	if request.Body == nil {
		return head
	}
	body, err := io.ReadAll(request.Body)
	if err != nil {
		a.t.Fatal("reading the request's body:", err)
	}
	return head.With(wire.RequestBody, body)
}

func (a *Action) answer(call core.Target, claims []byte) ([]byte, error) {
	name := call.Service + "/" + call.Method
	stub := a.stubs[name]
	if stub == nil {
		a.t.Errorf("the action calls %s; answer that with steadtest.Stub", name)
		return nil, stead.Reject(stead.Unimplemented, "%s has no stub", name)
	}
	caller := Caller{Metadata: stead.Metadata{}}
	for _, entry := range call.Metadata {
		caller.Metadata[entry.Name] = append(caller.Metadata[entry.Name], entry.Value)
	}
	if claims != nil {
		if err := json.Unmarshal(claims, &caller.Claims); err != nil {
			return nil, err
		}
	}
	reply, err := stub(call.Payload, caller)
	if err != nil && core.RejectionOf(err) == nil {
		return nil, stead.Reject(stead.Internal, "%s has crashed: %v", name, err)
	}
	return core.Marshal(reply), err
}
