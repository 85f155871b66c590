package core

import (
	"context"
	"reflect"
	"strconv"
	"time"
)

// Act runs a call of an action.
func (t *Turn) Act(self any) Outcome {
	ctx, cancel := context.WithCancelCause(t.Context)
	defer cancel(nil)
	timeout, _ := t.Lookup(TimeoutMs)
	// An HTTP handler's timeout ends with the head of its response, so only the host knows when it has passed.
	if ms, err := strconv.ParseInt(timeout, 10, 43); err == nil && !t.Function.IsHTTP {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, time.Duration(ms)*time.Millisecond)
		defer stop()
	}
	t.Context = ctx
	// As in the other languages, a unary action runs on without its caller.
	if handler := t.Function.Handlers[t.Method]; handler != nil && (handler.StreamsIn || handler.StreamsOut) {
		t.Host.WhenGone(cancel)
	}

	answer, rejection := t.run(self)
	outcome := Outcome{Rejection: rejection, Effects: t.takeEffects()}
	if rejection == nil {
		outcome.Answer = answer()
	}
	cancel(nil)
	if stacks := t.Host.Stragglers(); stacks != "" {
		t.Host.Warn(t.Method + " left a goroutine behind, which never goes on; wait for it, or use ctx.Effect\n" + stacks)
		t.Host.Retire()
	}
	return outcome
}

// Replicate runs a command of a replicated entity, whose data are in the host.
func (t *Turn) Replicate(entityID string) Outcome {
	t.EntityID = entityID
	self := t.Function.Bind(t)
	answer, rejection := t.run(self)
	t.refuseStragglers()
	if rejection != nil {
		return Outcome{Rejection: rejection}
	}
	if !reflect.DeepEqual(self, t.Function.Bind(t)) {
		panic(t.Function.Handlers[t.Method].fault("assigned to a field; change replicated data by their methods"))
	}
	if _, isStream := t.Lookup(StreamTurn); isStream && !t.EndsStream && !t.Change.Deletes {
		t.Change.Update = &Encoded{Type: "stead.replicated.v1.OpenStream"}
	}
	return Outcome{Answer: answer(), Effects: t.effects, Change: t.Change}
}
