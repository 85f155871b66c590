package stead

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"stead/internal/core"
)

// Method is a method of any function, in any module and language: an entity, an action, a view or a workflow.
type Method[In, Out proto.Message] struct{ service, name string }

// NewMethod names a method as "package.Service/Method". Keep the result in a package-level variable, so that the build
// compares its name and types with the .proto files.
func NewMethod[In, Out proto.Message](fullName string) Method[In, Out] {
	service, name, _ := strings.Cut(strings.TrimPrefix(fullName, "/"), "/")
	types := signature[In, Out]()
	core.Refer(core.CallSite(0), core.Reference{Service: service, Method: name, In: types.In, Out: types.Out})
	return Method[In, Out]{service, name}
}

// String returns the method's full name.
func (m Method[In, Out]) String() string { return m.service + "/" + m.name }

// With describes a call, and sends nothing. Pass the result to Effect, Forward, Together or SetTimer.
// It copies the request, so you may change that for the next call.
func (m Method[In, Out]) With(request In, options ...CallOption) Call {
	return m.describe(proto.Clone(request), options)
}

func (m Method[In, Out]) describe(request proto.Message, options []CallOption) Call {
	call := Call{Service: m.service, Method: m.name, Request: request}
	for _, option := range options {
		option(&call)
	}
	return call
}

// Call calls the method and waits for its response. The context must derive from that of an action or an HTTP handler.
// The calls of several goroutines overlap. If the context ends first, the method may have run all the same.
func (m Method[In, Out]) Call(ctx context.Context, request In, options ...CallOption) (Out, error) {
	return m.invoke(ctx, m.describe(request, options).target())
}

// CallAs is Call on behalf of a user whom this action has signed in. The method sees the claims as its caller's, and
// its (stead.allow) applies. Empty claims are a visitor who has not signed in.
func (m Method[In, Out]) CallAs(ctx context.Context, user Claims, request In, options ...CallOption) (Out, error) {
	return m.invoke(ctx, core.AsUser("CallAs", user, m.describe(request, options).target()))
}

func (m Method[In, Out]) invoke(ctx context.Context, target core.Target) (Out, error) {
	var none Out
	turn := core.TurnOf(ctx)
	if turn == nil {
		panic("the call of " + m.String() + " needs the handler's context, or one that derives from it")
	}
	data, err := turn.Invoke(ctx, m.String(), target)
	if err != nil {
		return none, turn.Watch(err, core.CallSite(1))
	}
	reply, err := core.Decode(none, data)
	if err != nil {
		unreadable := &Rejection{Code: Internal, Message: fmt.Sprintf("the reply of %v is %v", m, err)}
		return none, turn.Watch(unreadable, core.CallSite(1))
	}
	return reply.(Out), nil
}

// Claims are the facts that a token would state about a user, such as {"sub": "ada"}. They are encoded as JSON.
type Claims map[string]any

// Call describes a call of a method. [Method.With] makes one with checked types.
type Call struct {
	Service, Method string
	Request         proto.Message
	Metadata        Metadata
}

func (c Call) target() core.Target { return core.NewTarget(c.Service, c.Method, c.Request, c.Metadata) }

// CallOption changes a call.
type CallOption func(*Call)

// WithMetadata adds metadata. The name does not begin with "stead-". If it ends in "-bin", the value is in base64.
func WithMetadata(name, value string) CallOption {
	name = strings.ToLower(name)
	return func(call *Call) {
		if call.Metadata == nil {
			call.Metadata = Metadata{}
		}
		call.Metadata[name] = append(call.Metadata[name], value)
	}
}

// WithIdempotencyKey lets the calls of one entity with the same key, of at most 200 bytes, take effect once within 24
// hours. The empty string, as from a missing header, is no key.
func WithIdempotencyKey(key string) CallOption {
	if key == "" {
		return func(*Call) {}
	}
	return WithMetadata(core.IdempotencyKey, key)
}

// WithTimeout limits each attempt of an effect. The default is 30 seconds.
func WithTimeout(limit time.Duration) CallOption {
	return WithMetadata(core.TimeoutMs, strconv.FormatUint(wholeMs(limit), 10))
}

// Metadata are the headers of a call, by their names in lower case. Values of names that end in "-bin" are in base64.
type Metadata map[string][]string

// Get returns the first value of a name in any case, or the empty string.
func (m Metadata) Get(name string) string {
	if values := m.Values(name); len(values) > 0 {
		return values[0]
	}
	return ""
}

// Values returns all values of a name in any case.
func (m Metadata) Values(name string) []string { return m[strings.ToLower(name)] }

// wholeMs rounds up, so that nothing is due early.
func wholeMs(span time.Duration) uint64 {
	if span <= 0 {
		return 0
	}
	return uint64((span - 1).Milliseconds() + 1)
}
