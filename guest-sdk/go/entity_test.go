package stead_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"stead"
	"stead/steadtest"
)

type Sum struct{ total int64 }

func (s *Sum) added(event *Number) { s.total += event.Value }

func (s *Sum) Do(ctx *stead.Context, _ *Text) (*Text, error) {
	ctx.Emit(number(1))
	return stead.ReplyWith(func() *Text { return text(fmt.Sprint(s.total)) })
}

func newSum(t testing.TB, handler func(*Sum, *stead.Context) error, options ...stead.Option) *steadtest.Entity {
	handle := func(sum *Sum, ctx *stead.Context, _ *Text) (*Text, error) { return nil, handler(sum, ctx) }
	options = append(options, stead.Handle("Do", handle), stead.Apply((*Sum).added))
	return steadtest.NewEntity(t, stead.EventSourced[Sum]("test.Unary", "sum", options...), "id")
}

func TestAReplySeesOlderAndNewEvents(t *testing.T) {
	sums := stead.EventSourced[Sum]("test.Unary", "sum", stead.Handle("Do", (*Sum).Do), stead.Apply((*Sum).added),
		stead.Older(func(*Text) *Old { return &Old{} }),
		stead.OlderMany(func(*Old) []proto.Message { return []proto.Message{number(10), number(20)} }, &Number{}))
	steadtest.NewEntity(t, sums, "id").Given(text(""), number(5)).When("Do", text("")).Emits(number(1)).Replies(text("36"))
}

func TestAClientCannotStoreAnUnknownField(t *testing.T) {
	store := func(_ *Sum, ctx *stead.Context, request *Text) (*Text, error) {
		equal(t, len(request.ProtoReflect().GetUnknown()), 0)
		ctx.Emit(request)
		return nil, nil
	}
	request := text("a")
	// Field 2 is true.
	request.ProtoReflect().SetUnknown([]byte{0x10, 1})
	texts := stead.EventSourced[Sum]("test.Unary", "texts", stead.Handle("Do", store), stead.Ignore[*Text]())
	steadtest.NewEntity(t, texts, "id").When("Do", request).Emits(text("a"))
}

func TestARejectionUndoesTheCommand(t *testing.T) {
	sum := newSum(t, func(_ *Sum, ctx *stead.Context) error {
		ctx.Emit(number(1))
		ctx.Effect(do.With(text("")))
		ctx.Together(do.With(text("")))
		ctx.Header("X-User", ctx.Caller())
		return fmt.Errorf("wrapped: %w", stead.Reject(stead.NotFound, "no"))
	})
	result := sum.When("Do", text(""), steadtest.WithCaller("ada"))
	result.Rejects(stead.NotFound).Emits().HasEffects().CallsTogether()
	equal(t, result.Headers().Get("x-user"), "ada")
	equal(t, sum.State().(*Sum).total, 0)
}

func TestAMissingSettingRejectsEvenIfTheHandlerRecovers(t *testing.T) {
	sum := newSum(t, func(_ *Sum, ctx *stead.Context) error {
		defer func() { _ = recover() }()
		return ctx.Forward(do.With(text(ctx.Setting("GREETING"))))
	})
	sum.When("Do", text("")).Rejects(stead.Internal)
	sum.Settings["GREETING"] = "hello"
	sum.When("Do", text("")).Forwards(do.With(text("hello")))
}

func TestATimerRepeatsUntilItsEntityIsDeleted(t *testing.T) {
	sum := newSum(t, func(sum *Sum, ctx *stead.Context) error {
		ctx.Emit(number(1))
		if ctx.FiredTimer() == "" {
			ctx.SetTimer("tick", stead.Schedule{Every: time.Minute}, do.With(text("")))
		} else if sum.total == 2 {
			ctx.Delete()
		}
		return nil
	})
	start := sum.Now
	sum.When("Do", text(""))
	sum.Fire("tick")
	sum.Fire("tick").Deletes()
	equal(t, sum.Now.Sub(start), 2*time.Minute)
	equal(t, len(sum.Timers()), 0)
}

func TestAHandlersMistakeIsLoud(t *testing.T) {
	call := do.With(text(""))
	for want, mistake := range map[string]func(*Sum, *stead.Context){
		"total is 1, but 0 after a replay": func(sum *Sum, _ *stead.Context) { sum.total++ },
		"is no event of":                   func(_ *Sum, ctx *stead.Context) { ctx.Emit(text("")) },
		"after it has deleted":             func(_ *Sum, ctx *stead.Context) { ctx.Erase(); ctx.Emit(number(1)) },
		"did not return its result":        func(_ *Sum, ctx *stead.Context) { _ = ctx.Forward(call) },
		"only actions can":                 func(_ *Sum, ctx *stead.Context) { _, _ = do.Call(ctx, text("")) },
		"cannot be encoded":                func(_ *Sum, ctx *stead.Context) { ctx.Effect(do.With(text("\xff"))) },
		"name is empty":                    func(_ *Sum, ctx *stead.Context) { ctx.CancelTimer("") },
		"1 ms to 100 years":                func(_ *Sum, ctx *stead.Context) { ctx.ExpireAfter(60) },
		"below 1 ms":                       func(_ *Sum, ctx *stead.Context) { ctx.SetTimer("t", stead.Schedule{After: 5}, call) },
		"Cron and Zone":                    func(_ *Sum, ctx *stead.Context) { ctx.SetTimer("t", stead.Schedule{Cron: "*"}, call) },
		"cannot carry a command":           func(_ *Sum, ctx *stead.Context) { ctx.SetTimer("t", stead.Schedule{}, join.With(nil)) },
		"reaches its connections":          func(_ *Sum, ctx *stead.Context) { join.Connections(ctx) },
	} {
		fails(t, want, func(t testing.TB) {
			newSum(t, func(sum *Sum, ctx *stead.Context) error { mistake(sum, ctx); return nil }).When("Do", text(""))
		})
	}
	for want, err := range map[string]error{
		"failed: plain":          errors.New("plain"),
		"use a code from 1":      stead.Reject(stead.OK, "fine"),
		"assert it with Rejects": stead.Reject(stead.NotFound, "no"),
	} {
		fails(t, want, func(t testing.TB) { newSum(t, func(*Sum, *stead.Context) error { return err }).When("Do", text("")) })
	}
}

func TestAKeptContextCannotEmit(t *testing.T) {
	var first *stead.Context
	fails(t, "after its handler had returned", func(t testing.TB) {
		sum := newSum(t, func(_ *Sum, ctx *stead.Context) error {
			if first == nil {
				first = ctx
			}
			first.Emit(number(1))
			return nil
		})
		sum.When("Do", text(""))
		sum.When("Do", text(""))
	})
}

func TestAnUnequalReplayIsFound(t *testing.T) {
	byMapOrder := stead.Apply(func(sum *Sum, _ *Text) {
		for key := range map[int64]bool{1: true, 2: true, 3: true, 4: true, 5: true} {
			sum.total = key
		}
	})
	forgetful := stead.Snapshots(func(*Sum) *Number { return number(0) }, func(*Sum, *Number) error { return nil })
	fails(t, "the order of a map", func(t testing.TB) { newSum(t, nil, byMapOrder).Given(text("")) })
	fails(t, "after restoring a snapshot", func(t testing.TB) { newSum(t, nil, forgetful).Given(number(1)) })
	fails(t, "no event of test.Unary", func(t testing.TB) { newSum(t, nil).Given(text("")) })
}

type pairContext = stead.ValueContext[*durationpb.Duration]

func newPair(t testing.TB, handler func(*pairContext)) *steadtest.Entity {
	handle := func(_ *struct{}, ctx *pairContext, _ *Text) (*Text, error) { handler(ctx); return nil, nil }
	pairs := stead.Value[struct{}, *durationpb.Duration]("test.Unary", "pair", stead.Handle("Do", handle))
	return steadtest.NewEntity(t, pairs, "id")
}

func TestAValueIsStoredAsItIsWhenTheHandlerReturns(t *testing.T) {
	pair := newPair(t, func(ctx *pairContext) {
		ctx.Delete()
		ctx.Update(ctx.State())
		ctx.State().Seconds++
	})
	pair.Given(&durationpb.Duration{Seconds: 4}).When("Do", text(""))
	equal(t, pair.State().(*durationpb.Duration).Seconds, 5)
}

func TestALostChangeOfAValueIsFound(t *testing.T) {
	fails(t, "State().Seconds is 1, but 0", func(t testing.TB) {
		newPair(t, func(ctx *pairContext) { ctx.State().Seconds++ }).When("Do", text(""))
	})
	fails(t, "State().Seconds was changed", func(t testing.TB) {
		newPair(t, func(ctx *pairContext) {
			ctx.State().Seconds++
			ctx.Update(&durationpb.Duration{Nanos: 1})
		}).When("Do", text(""))
	})
}

func TestARejectedMessageSendsNothingAndClosesItsConnection(t *testing.T) {
	opened := func(_ *Sum, ctx *stead.Context, name *Text) (*Text, error) {
		join.Connections(ctx).Attach(ctx.ConnectionID(), name)
		return text(fmt.Sprint(len(join.Connections(ctx).IDs()))), nil
	}
	received := func(_ *Sum, ctx *stead.Context, line *Text) (*Text, error) {
		join.Connections(ctx).Broadcast(line, ctx.ConnectionID())
		if line.Value == "rude" {
			return nil, stead.Reject(stead.PermissionDenied, "out")
		}
		return nil, nil
	}
	closed := func(_ *Sum, ctx *stead.Context) error {
		name := &Text{}
		join.Connections(ctx).Attachment(ctx.ConnectionID(), name)
		join.Connections(ctx).Broadcast(text(name.Value + " left"))
		return nil
	}
	rooms := stead.EventSourced[Sum]("test.Both", "room", stead.Connection("Do", opened, received, closed))
	room := steadtest.NewEntity(t, rooms, "id")
	ada, _ := room.Connect("Do", text("ada"))
	bob, _ := room.Connect("Do", text("bob"))
	bob.Send(text("hello"))
	bob.Send(text("rude")).Rejects(stead.PermissionDenied)
	ada.Receives(text("1"), text("hello"), text("bob left"))
	equal(t, stead.CodeOf(bob.Receives(text("2")).Err()), stead.PermissionDenied)
}

func TestAViewSeesItsAppendFieldEmpty(t *testing.T) {
	type Row = fieldmaskpb.FieldMask
	view := steadtest.NewView(t, stead.View[*Row]("test.Unary", "sum",
		stead.UpdateRow(func(_ string, row *Row, event *Text) *Row {
			equal(t, len(row.GetPaths()), 0)
			return &Row{Paths: []string{event.Value}}
		}),
		stead.UpdateRow(func(string, *Row, *Old) *Row { return nil }),
		stead.Ignore[*Number]()))
	view.Given("id", text("a"), number(1), text("b")).Given("id", text("c"))
	view.HasRow("id", &Row{Paths: []string{"a", "b", "c"}})
	view.Given("id", &Old{}).HasRow("id", nil)
}
