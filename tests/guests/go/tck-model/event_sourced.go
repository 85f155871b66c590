package main

import (
	"fmt"
	"strings"
	"time"

	"stead"

	tck "example.com/tck-model/gen/stead/tck/v1"
)

var (
	wake       = stead.NewMethod[*tck.Request, *tck.Response]("stead.tck.v1.EventSourcedModel/Wake")
	two        = stead.NewMethod[*tck.Request, *tck.Response]("stead.tck.v1.EventSourcedTwo/Call")
	configured = stead.NewMethod[*tck.Request, *tck.Response]("stead.tck.v1.EventSourcedConfigured/Call")
	relay      = stead.NewMethod[*tck.Request, *tck.Response]("stead.tck.v1.Relay/Pass")
)

var _ = stead.EventSourced[Text]("stead.tck.v1.EventSourcedModel", "tck-model",
	stead.Handle("Process", following(wake)),
	stead.Handle("Wake", following(wake)),
	stead.Apply((*Text).persisted),
	stead.Snapshots((*Text).snapshot, (*Text).restore),
	stead.SnapshotEvery(5),
)

var _ = stead.EventSourced[Text]("stead.tck.v1.EventSourcedTwo", "tck-two",
	stead.Handle("Call", following(two)),
	stead.Apply((*Text).persisted),
	stead.Snapshots((*Text).snapshot, (*Text).restore),
)

var _ = stead.EventSourced[Text]("stead.tck.v1.EventSourcedConfigured", "tck-configured",
	stead.Handle("Call", following(configured)),
	stead.Apply((*Text).persisted),
	stead.Snapshots((*Text).snapshot, (*Text).restore),
	stead.PassivateAfter(100*time.Millisecond),
)

// Text is the event-sourced model: its state is a string, to which events append.
type Text struct{ text string }

type method = stead.Method[*tck.Request, *tck.Response]

// following returns the handler of a service whose timers call this method.
func following(ofTimers method) func(*Text, *stead.Context, *tck.Request) (*tck.Response, error) {
	return func(t *Text, ctx *stead.Context, request *tck.Request) (*tck.Response, error) {
		return t.follow(ctx, request, ofTimers)
	}
}

func (t *Text) follow(ctx *stead.Context, request *tck.Request, ofTimers method) (*tck.Response, error) {
	var forward *tck.Forward
	for _, action := range request.Actions {
		switch step := action.Action.(type) {
		case *tck.RequestAction_Emit:
			ctx.Emit(&tck.Persisted{Value: step.Emit.Value})
		case *tck.RequestAction_Fail:
			return nil, stead.Reject(stead.FailedPrecondition, "%s", step.Fail.Message)
		case *tck.RequestAction_Forward:
			forward = step.Forward
		case *tck.RequestAction_Effect:
			effect(ctx, callOfTwo(step.Effect.Id, step.Effect.Actions, step.Effect.ThroughAnAction), step.Effect.Synchronous)
		case *tck.RequestAction_Together:
			ctx.Together(callOfTwo(step.Together.Id, step.Together.Actions, false))
		case *tck.RequestAction_SetTimer:
			call := ofTimers.With(&tck.Request{Id: ctx.EntityID(), Actions: step.SetTimer.Actions})
			ctx.SetTimer(step.SetTimer.Name, schedule(step.SetTimer), call)
		case *tck.RequestAction_CancelTimer:
			ctx.CancelTimer(step.CancelTimer.Name)
		case *tck.RequestAction_Delete:
			ctx.Delete()
		case *tck.RequestAction_Erase:
			ctx.Erase()
		case *tck.RequestAction_ExpireAfter:
			ctx.ExpireAfter(milliseconds(step.ExpireAfter.Ms))
		case *tck.RequestAction_NeverExpire:
			ctx.NeverExpire()
		case *tck.RequestAction_Crash:
			if step.Crash.Unless == "" || !strings.Contains(t.text, step.Crash.Unless) {
				panic("as told")
			}
		}
	}
	if forward == nil {
		return stead.ReplyWith(func() *tck.Response { return &tck.Response{Message: t.text} })
	}
	actions := forward.Actions
	if forward.InACircle {
		actions = request.Actions
	}
	return nil, ctx.Forward(callOfTwo(forward.Id, actions, forward.ThroughAnAction))
}

func (t *Text) persisted(event *tck.Persisted) { t.text += stamped(event.Value) }

// The value "now" stands for the time of its event.
func stamped(value string) string {
	if value != "now" {
		return value
	}
	now := time.Now()
	if now != now.Round(0) {
		panic("the time has a monotonic reading, so its distance to another would differ in a replay")
	}
	return fmt.Sprint(now.UnixMilli(), " ")
}

func (t *Text) snapshot() *tck.State { return &tck.State{Value: t.text} }

func (t *Text) restore(state *tck.State) error {
	t.text = state.Value
	return nil
}

func callOfTwo(id string, actions []*tck.RequestAction, throughAnAction bool) stead.Call {
	request := &tck.Request{Id: id, Actions: actions}
	if throughAnAction {
		return relay.With(request)
	}
	return two.With(request)
}

type effects interface {
	Effect(stead.Call)
	EffectSync(stead.Call)
}

func effect(ctx effects, call stead.Call, isSynchronous bool) {
	if isSynchronous {
		ctx.EffectSync(call)
	} else {
		ctx.Effect(call)
	}
}

func schedule(timer *tck.SetTimer) stead.Schedule {
	due := stead.Schedule{After: milliseconds(timer.AfterMs), Every: milliseconds(timer.EveryMs)}
	if timer.AtMs != 0 {
		due.At = time.UnixMilli(int64(timer.AtMs))
	}
	return due
}

func milliseconds(count uint64) time.Duration { return time.Duration(count) * time.Millisecond }
