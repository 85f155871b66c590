package steadtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"stead"
	"stead/internal/core"
)

// Result is the outcome of a call. Its assertions report to the test, and can be chained.
type Result struct {
	t                 testing.TB
	handler           *core.Handler
	rejection         *stead.Rejection
	isRejectionSeen   bool
	replies, events   []proto.Message
	effects, together []core.Target
	forwards          []core.Target
	headers, trailers stead.Metadata
	deletes           bool
}

func newResult(t testing.TB, handler *core.Handler) *Result {
	t.Helper()
	result := &Result{t: t, handler: handler, headers: stead.Metadata{}, trailers: stead.Metadata{}}
	t.Cleanup(func() {
		t.Helper()
		if result.rejection != nil && !result.isRejectionSeen {
			t.Errorf("%s was rejected: %v; if that is intended, assert it with Rejects", handler.Name, result.rejection)
		}
	})
	return result
}

// Err returns the *stead.Rejection, or nil.
func (r *Result) Err() error {
	r.isRejectionSeen = true
	if r.rejection == nil {
		return nil
	}
	return r.rejection
}

// Reply returns the response. It ends the test unless there is exactly one.
func (r *Result) Reply() proto.Message {
	r.t.Helper()
	if len(r.replies) != 1 {
		r.t.Fatalf("%s has %d responses, and the error %v", r.handler.Name, len(r.replies), r.Err())
	}
	return r.replies[0]
}

// Messages returns the messages of a streamed response.
func (r *Result) Messages() []proto.Message { return r.replies }

// Events returns the emitted events.
func (r *Result) Events() []proto.Message { return r.events }

// Headers returns those of ctx.Header.
func (r *Result) Headers() stead.Metadata { return r.headers }

// Trailers returns those of ctx.Trailer.
func (r *Result) Trailers() stead.Metadata { return r.trailers }

// Rejects asserts that the call was rejected with this code.
func (r *Result) Rejects(code stead.Code) *Result {
	r.t.Helper()
	if stead.CodeOf(r.Err()) != code {
		r.t.Errorf("%s has the error %v, want %v", r.handler.Name, r.Err(), code)
	}
	return r
}

// Replies asserts the response, or all messages of a stream.
func (r *Result) Replies(want ...proto.Message) *Result {
	r.t.Helper()
	compareMessages(r.t, "the responses of "+r.handler.Name, r.replies, want)
	return r
}

// Emits asserts all events, in their order.
func (r *Result) Emits(want ...proto.Message) *Result {
	r.t.Helper()
	compareMessages(r.t, "the events of "+r.handler.Name, r.events, want)
	return r
}

// HasEffects asserts all effects, in their order and with their options.
func (r *Result) HasEffects(want ...stead.Call) *Result {
	r.t.Helper()
	return r.compareCalls("effects", r.effects, want)
}

// CallsTogether asserts all calls of ctx.Together.
func (r *Result) CallsTogether(want ...stead.Call) *Result {
	r.t.Helper()
	return r.compareCalls("atomic calls", r.together, want)
}

// Forwards asserts the forward or the hand-over, or all forwards of a stream.
func (r *Result) Forwards(want ...stead.Call) *Result {
	r.t.Helper()
	return r.compareCalls("forwards", r.forwards, want)
}

// Deletes asserts that the command has deleted or erased its entity.
func (r *Result) Deletes() *Result {
	r.t.Helper()
	if !r.deletes {
		r.t.Errorf("%s has not deleted its entity", r.handler.Name)
	}
	return r
}

func (r *Result) add(answer core.Answer, effects []core.Effect) {
	for _, effect := range effects {
		r.effects = append(r.effects, effect.Target)
	}
	if answer.Forward != nil {
		r.forwards = append(r.forwards, *answer.Forward)
	} else if answer.HasReply {
		r.replies = append(r.replies, decode(r.handler.Out, answer.Reply))
	}
}

func (r *Result) conclude(outcome core.Outcome, isStream bool) *Result {
	r.rejection = outcome.Rejection
	r.deletes = outcome.Change.Deletes
	if r.rejection != nil {
		r.together = nil
	} else if !isStream {
		// The host makes no answer the empty message.
		outcome.Answer.HasReply = true
	}
	r.add(outcome.Answer, outcome.Effects)
	for _, event := range outcome.Events {
		r.events = append(r.events, decode(event.Type, event.Data))
	}
	return r
}

func (r *Result) compareCalls(role string, targets []core.Target, calls []stead.Call) *Result {
	r.t.Helper()
	var got, want []string
	for _, target := range targets {
		got = append(got, showCall(target, calls))
	}
	for _, call := range calls {
		want = append(want, showCall(core.NewTarget(call.Service, call.Method, call.Request, call.Metadata), calls))
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("the %s of %s differ:\n got %s\nwant %s", role, r.handler.Name, got, want)
	}
	return r
}

// showCall takes the request's type from an expected call of the same method.
func showCall(target core.Target, expected []stead.Call) string {
	request := fmt.Sprintf("%q", target.Payload)
	for _, call := range expected {
		if call.Service == target.Service && call.Method == target.Method && call.Request != nil {
			request = fmt.Sprint(decode(core.NameOf(call.Request), target.Payload))
		}
	}
	return fmt.Sprintf("%s/%s(%s) %q", target.Service, target.Method, request, target.Metadata)
}

func compareMessages(t testing.TB, role string, got, want []proto.Message) {
	t.Helper()
	if !slices.EqualFunc(got, want, proto.Equal) {
		t.Errorf("%s differ:\n got [%s]\nwant [%s]", role, showMessages(got), showMessages(want))
	}
}

func showMessages(messages []proto.Message) string {
	var texts []string
	for _, message := range messages {
		texts = append(texts, fmt.Sprintf("%s{%v}", core.NameOf(message), message))
	}
	return strings.Join(texts, ", ")
}

// decode reads a message that this process has encoded.
func decode(typeName string, data []byte) proto.Message {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(typeName))
	if err != nil {
		panic(err)
	}
	message, err := core.Decode(kind.Zero().Interface(), data)
	if err != nil {
		panic(err)
	}
	return message
}
