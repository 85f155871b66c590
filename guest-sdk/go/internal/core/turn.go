package core

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"
)

// Turn is one run of a handler: its command, and all that it has asked for so far.
type Turn struct {
	context.Context
	Command
	Host     Host
	Function *Function
	// Entity is nil in actions and replicated entities.
	Entity   *Entity
	EntityID string

	Events     []Encoded
	Timers     []Timer
	Expiry     *Timer
	Change     Change
	Updated    proto.Message
	Erases     bool
	EndsStream bool

	knownKeys   map[string]*KnownKeys
	hasReturned atomic.Bool
	// In a test, the goroutines of an action run in parallel.
	lock     sync.Mutex
	effects  []Effect
	watched  []*watchedError
	forwards bool
	defers   bool
	aborted  *Rejection
}

type turnKey struct{}

// TurnOf returns the turn from which a context derives, or nil.
func TurnOf(ctx context.Context) *Turn {
	turn, _ := ctx.Value(turnKey{}).(*Turn)
	return turn
}

// Value implements context.Context.
func (t *Turn) Value(key any) any {
	if key == (turnKey{}) {
		return t
	}
	return t.Context.Value(key)
}

// Lookup returns the first value of a name in the command's metadata.
func (t *Turn) Lookup(name string) (string, bool) {
	for _, entry := range t.Metadata {
		if entry.Name == name {
			return entry.Value, true
		}
	}
	return "", false
}

// MustBeOpen panics after the handler's end, when a change would be lost or would reach another entity.
func (t *Turn) MustBeOpen(operation string) {
	if t.hasReturned.Load() {
		panic(operation + " was called after its handler had returned; keep no context, and wait for your goroutines")
	}
}

// MayWait panics outside an action. After the action's end it warns, and returns an error.
func (t *Turn) MayWait(operation string) error {
	if t.Function.Kind != Action {
		panic(operation + " would wait, which only actions can; call an action with ctx.Effect or ctx.Forward")
	}
	if !t.hasReturned.Load() {
		return nil
	}
	text := operation + " did not finish before its handler returned; wait for your goroutines, or use ctx.Effect"
	t.Host.Warn(text)
	return &Rejection{Code: Canceled, Message: text}
}

// Invoke calls another function. The label names that function in messages.
func (t *Turn) Invoke(ctx context.Context, label string, call Target) ([]byte, error) {
	operation := "the call of " + label
	if err := t.MayWait(operation); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	reply, err := t.Host.Invoke(ctx, call)
	if late := t.MayWait(operation); late != nil {
		return nil, late
	}
	return reply, err
}

// Receive waits for the next piece of a streamed request.
func (t *Turn) Receive() ([]byte, error) {
	if t.Err() != nil {
		return nil, context.Cause(t)
	}
	return t.Host.Receive(t)
}

// Respond sends a piece of a streamed response, behind the effects that were added before it.
func (t *Turn) Respond(answer Answer) error {
	if err := t.MayWait("sending a response"); err != nil {
		return err
	}
	if t.Err() != nil {
		return context.Cause(t)
	}
	// A cancelled send would lose its effects. The host ends it when the caller has gone.
	return t.Host.Respond(context.WithoutCancel(t), answer, t.takeEffects())
}

// AddEffect adds an effect to the outcome, or to the next piece of a stream.
func (t *Turn) AddEffect(effect Effect) {
	t.MustBeOpen("Effect")
	t.lock.Lock()
	defer t.lock.Unlock()
	t.effects = append(t.effects, effect)
	if t.Function.Kind == Action {
		t.Host.Announce(effect)
	}
}

func (t *Turn) takeEffects() []Effect {
	t.lock.Lock()
	defer t.lock.Unlock()
	effects := t.effects
	t.effects = nil
	return effects
}

// Deferred is an answer that travels in the place of a handler's error, as fs.SkipDir does.
type Deferred func() Answer

func (Deferred) Error() string {
	return "the result of Forward or ReplyWith, which the handler must return"
}

// Forward makes the answer that another function gives.
func (t *Turn) Forward(call Target) error {
	if t.forwards {
		panic(t.Method + " called ctx.Forward twice, but only one function can respond; use ctx.Effect for the other")
	}
	t.forwards = true
	return Deferred(func() Answer { return Answer{Forward: &call} })
}

// ReplyWith makes an answer that is computed after the events. The turn may be nil.
func (t *Turn) ReplyWith(compute Deferred) error {
	if t != nil {
		t.defers = true
	}
	return compute
}

// Abort rejects the command from deep inside its handler, even if that recovers. Operations that can only fail by a
// mistake or a limit use it, so that they have no error to ignore.
func (t *Turn) Abort(code Code, message string) {
	t.aborted = &Rejection{Code: code, Message: message}
	panic(t.aborted)
}

// run calls the handler. The caller computes the answer once it has changed the state.
func (t *Turn) run(self any) (Deferred, *Rejection) {
	handler := t.Function.Handlers[t.Method]
	if handler == nil {
		return nil, &Rejection{Code: Unimplemented, Message: t.Function.Service + " has no method " + t.Method}
	}
	if Running == nil {
		release := t.claimGoroutine()
		defer release()
	}
	reply, err := t.catchAbort(handler, self)
	if err == nil {
		if t.defers {
			panic(handler.fault("called stead.ReplyWith, but did not return both of its results"))
		}
		answer := ReplyOf(reply)
		err = Deferred(func() Answer { return answer })
	}
	if deferred, is := err.(Deferred); is {
		t.warnOfIgnoredErrors()
		return func() Answer {
			answer := deferred()
			if t.forwards && answer.Forward == nil {
				panic(handler.fault("called ctx.Forward, but did not return its result"))
			}
			return answer
		}, nil
	}
	rejection := RejectionOf(err)
	if rejection == nil {
		if errors.As(err, &rejection) {
			panic(handler.fault("returned a nil *stead.Rejection, which is not a nil error; give it the type error"))
		}
		if errors.As(err, new(Deferred)) {
			panic(handler.fault("wrapped the result of Forward or ReplyWith; return it as it is"))
		}
		panic(handler.fault(fmt.Sprintf("failed: %v; to refuse a call, return stead.Reject", err)))
	}
	if rejection.Code == 0 || int(rejection.Code) >= len(codeNames) {
		panic(handler.fault(fmt.Sprintf("rejected with %v; use a code from 1 to 16", rejection.Code)))
	}
	return nil, rejection
}

func (t *Turn) catchAbort(handler *Handler, self any) (reply proto.Message, err error) {
	defer func() {
		t.hasReturned.Store(true)
		if t.aborted != nil {
			_ = recover()
			err = t.aborted
		}
	}()
	return handler.Run(self, t)
}

// A goroutine that outlives a command would run in the middle of another entity's.
func (t *Turn) refuseStragglers() {
	if stacks := t.Host.Stragglers(); stacks != "" {
		panic(t.Method + " left a goroutine behind; wait for it, or use ctx.Effect or ctx.SetTimer\n\n" + stacks)
	}
}
