package stead_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"stead"
	"stead/internal/core"
	"stead/steadhttp"
)

func TestACallKeepsItsRequestWhenTheMessageIsReused(t *testing.T) {
	action := newAction(t, func(ctx *stead.ActionContext) (*Text, error) {
		request := text("ada")
		first := do.With(request)
		request.Value = "bob"
		ctx.Effect(first)
		ctx.Effect(do.With(request))
		return nil, nil
	})
	action.When("Do", text("")).HasEffects(do.With(text("ada")), do.With(text("bob")))
}

func TestASentinelMatchesAfterACall(t *testing.T) {
	sentinel := stead.Reject(stead.NotFound, "no")
	equal(t, errors.Is(core.NewRejection(stead.NotFound, "no", nil), sentinel), true)
	equal(t, errors.Is(core.NewRejection(stead.NotFound, "other", nil), sentinel), false)
	equal(t, errors.Is(core.NewRejection(stead.Aborted, "no", nil), sentinel), false)
}

func TestRejectFormatsAnErrorAsErrorfDoes(t *testing.T) {
	equal(t, stead.Reject(stead.NotFound, "no: %w", io.EOF).Error(), "NOT_FOUND: no: EOF")
}

func TestAMistakenResultIsNamed(t *testing.T) {
	reply := func() *Text { return text("reply") }
	mistakes := map[string]func(*stead.ActionContext) (*Text, error){
		"called ctx.Forward, but": func(ctx *stead.ActionContext) (*Text, error) {
			_ = ctx.Forward(do.With(text("")))
			return stead.ReplyWith(reply)
		},
		"called stead.ReplyWith, but": func(*stead.ActionContext) (*Text, error) {
			response, _ := stead.ReplyWith(reply)
			return response, nil
		},
		"called ctx.Forward twice": func(ctx *stead.ActionContext) (*Text, error) {
			_ = ctx.Forward(do.With(text("ada")))
			return nil, ctx.Forward(do.With(text("bob")))
		},
		"a nil *stead.Rejection": func(*stead.ActionContext) (*Text, error) {
			var rejection *stead.Rejection
			return reply(), rejection
		},
	}
	for want, handler := range mistakes {
		fails(t, want, func(t testing.TB) { newAction(t, handler).When("Do", text("")) })
	}
}

func TestAHandOverAfterAnErrorAsksForAReturn(t *testing.T) {
	fails(t, "return after http.Error", func(t testing.TB) {
		site := newSite(t, func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, "sign in", http.StatusUnauthorized)
			_ = steadhttp.HandOver(w, r, nil, join.With(text("")))
		})
		site.Serve(httptest.NewRequest("GET", "/", nil))
	})
}

func TestATimerNeedsATimeAndItsOwnEntity(t *testing.T) {
	set := func(t testing.TB, when stead.Schedule, id string) {
		sum := newSum(t, func(_ *Sum, ctx *stead.Context) error {
			ctx.SetTimer("tick", when, do.With(text(id)))
			return nil
		})
		sum.When("Do", text(""))
	}
	later := stead.Schedule{After: time.Hour}
	set(t, later, "id")
	set(t, later, "")
	set(t, stead.Schedule{Cron: "0 9 * * *", Zone: "UTC"}, "id")
	fails(t, `names the entity "bob"`, func(t testing.TB) { set(t, later, "bob") })
	for _, zero := range []stead.Schedule{{}, {At: time.Unix(0, 0)}} {
		fails(t, "fires at once", func(t testing.TB) { set(t, zero, "id") })
	}
}
