package stead_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"stead"
	"stead/internal/core"
	"stead/steadhttp"
	"stead/steadtest"
)

func newAction(t testing.TB, handler func(*stead.ActionContext) (*Text, error)) *steadtest.Action {
	handle := func(_ *struct{}, ctx *stead.ActionContext, _ *Text) (*Text, error) { return handler(ctx) }
	return steadtest.NewAction(t, stead.Action[struct{}]("test.Unary", stead.Handle("Do", handle)))
}

func newSite(t testing.TB, handler http.HandlerFunc) *steadtest.Action {
	return steadtest.NewAction(t, steadhttp.Handle("test.Web", "/", handler))
}

func refuse(*Text, steadtest.Caller) (*Text, error) { return nil, stead.Reject(stead.NotFound, "no") }

func TestACallTakesADerivedContextAndCarriesItsUser(t *testing.T) {
	action := newAction(t, func(ctx *stead.ActionContext) (*Text, error) {
		derived, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		return do.CallAs(derived, stead.Claims{"sub": "ada"}, text(ctx.Secret("KEY")), stead.WithMetadata("X-A", "b"))
	})
	steadtest.Stub(action, do, func(request *Text, caller steadtest.Caller) (*Text, error) {
		return text(fmt.Sprintf("%s %s %s", request.Value, caller.Claims["sub"], caller.Metadata.Get("x-a"))), nil
	})
	action.When("Do", text("")).Rejects(stead.Internal)
	action.Secrets["KEY"] = "key"
	action.When("Do", text("")).Replies(text("key ada b"))
}

func TestAnIgnoredErrorIsReportedAndAnExaminedOneIsNot(t *testing.T) {
	run := func(t testing.TB, look func(error)) {
		action := newAction(t, func(ctx *stead.ActionContext) (*Text, error) {
			_, err := do.Call(ctx, text(""))
			look(err)
			return nil, nil
		})
		steadtest.Stub(action, do, refuse)
		action.When("Do", text(""))
	}
	run(t, func(err error) { equal(t, steadhttp.StatusOf(err), http.StatusNotFound) })
	failure := fails(t, "ignored an error with the code NOT_FOUND", func(t testing.TB) { run(t, func(error) {}) })
	equal(t, strings.Contains(failure, "action_test.go:"), true)
}

func TestAStreamKeepsItsMessagesAndEffectsBeforeAnError(t *testing.T) {
	echo := func(_ *struct{}, ctx *stead.ActionContext, in *stead.Receiver[*Text], out *stead.Sender[*Text]) error {
		for {
			request, err := in.Recv()
			if err == io.EOF {
				ctx.Effect(do.With(text("end")))
				return context.DeadlineExceeded
			}
			if err := out.Send(request); err != nil {
				return err
			}
		}
	}
	steadtest.NewAction(t, stead.Action[struct{}]("test.Both", stead.BidiStream("Do", echo))).
		WhenStream("Do", []proto.Message{text("a"), text("")}).
		Replies(text("a"), text("")).HasEffects(do.With(text("end"))).Rejects(stead.DeadlineExceeded)
}

func TestADelayTravelsAsADetail(t *testing.T) {
	details := core.DetailsOf(&stead.Rejection{RetryAfter: 1500 * time.Millisecond})
	equal(t, core.NewRejection(stead.Aborted, "", details).RetryAfter, 1500*time.Millisecond)
	details[0].Data = []byte{0xff}
	equal(t, len(core.NewRejection(stead.Aborted, "", details).Details), 1)
}

func TestOnlyALargeResponseIsStreamed(t *testing.T) {
	site := newSite(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Seen", r.URL.Path+r.URL.Query().Get("q"))
		w.WriteHeader(http.StatusCreated)
		if _, err := io.Copy(w, r.Body); err != nil {
			t.Error(err)
		}
	})
	for _, size := range []int{1, 1 << 20, 3<<20 + 1} {
		response, _ := site.Serve(httptest.NewRequest("POST", "/a%20b?q=%0Ac", strings.NewReader(strings.Repeat("x", size))))
		equal(t, response.Code, http.StatusCreated)
		equal(t, response.Header().Get("X-Seen"), "/a b c")
		equal(t, response.Header().Get("Content-Type"), "text/plain; charset=utf-8")
		equal(t, response.Body.Len(), size)
		equal(t, response.Flushed, size > 1<<20)
	}
}

func TestALateHeaderIsReported(t *testing.T) {
	fails(t, "the header X-Late is not sent", func(t testing.TB) {
		newSite(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, "body")
			w.Header().Set("X-Late", "1")
		}).Serve(httptest.NewRequest("GET", "/", nil))
	})
}

func TestAHandOverPutsItsTicketIntoTheResponse(t *testing.T) {
	response, result := newSite(t, func(w http.ResponseWriter, r *http.Request) {
		equal(t, steadhttp.HandOver(w, r, nil, join.With(text("ada"))), nil)
	}).Serve(httptest.NewRequest("GET", "/", nil))
	result.Forwards(join.With(text("ada")))
	equal(t, response.Header().Get("Stead-Hand-Over"), "ticket")
}
