package steadhttp

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"stead"
	"stead/internal/core"
	"stead/internal/wire"
)

type warningCounter struct {
	core.Host
	count int
}

func (c *warningCounter) Warn(string) { c.count++ }

func get(t *testing.T, handler http.HandlerFunc) (isComplete bool, warnings int) {
	host := &warningCounter{}
	turn := &core.Turn{Context: t.Context(), Host: host}
	turn.Payload = wire.Message{}.With(wire.RequestTarget, []byte("/"))
	_, isComplete = serve(handler, turn).(core.Deferred)
	return isComplete, host.count
}

func TestAFailedBodyNeverEndsAResponseInSilence(t *testing.T) {
	cut := stead.Reject(stead.Unavailable, "cut")
	for _, want := range []struct {
		end                error
		relays, isComplete bool
		warnings           int
	}{
		{end: io.EOF, relays: true, isComplete: true},
		{end: cut, relays: true, warnings: 1},
		{end: cut, isComplete: true, warnings: 1},
	} {
		isComplete, warnings := get(t, func(w http.ResponseWriter, r *http.Request) {
			hasSent := false
			source := watchSource(core.TurnOf(r.Context()), "source", &body{next: func() ([]byte, error) {
				if hasSent {
					return nil, want.end
				}
				hasSent = true
				return []byte("part"), nil
			}})
			if want.relays {
				io.Copy(w, source)
			} else {
				io.Copy(io.Discard, source)
			}
		})
		if isComplete != want.isComplete || warnings != want.warnings {
			t.Errorf("got %v with %d warnings, want %+v", isComplete, warnings, want)
		}
	}
}

func TestAFailedBodyOfAnActionHasAWarningUnlessItWasCancelled(t *testing.T) {
	for end, want := range map[error]int{io.EOF: 0, context.Canceled: 0, stead.Reject(stead.Unavailable, "cut"): 1} {
		host := &warningCounter{}
		turn := &core.Turn{Context: t.Context(), Host: host}
		io.ReadAll(watchSource(turn, "source", &body{next: func() ([]byte, error) { return nil, end }}))
		if host.count != want {
			t.Errorf("%v: got %d warnings, want %d", end, host.count, want)
		}
	}
}

func TestASuccessAfterAFailedUploadHasAWarning(t *testing.T) {
	for status, want := range map[int]int{http.StatusOK: 1, http.StatusBadRequest: 0} {
		_, warnings := get(t, func(w http.ResponseWriter, r *http.Request) {
			r.Body = &body{next: func() ([]byte, error) { return nil, context.Canceled }}
			w.(*response).watchUpload(r)
			io.ReadAll(r.Body)
			w.WriteHeader(status)
		})
		if warnings != want {
			t.Errorf("status %d: got %d warnings, want %d", status, warnings, want)
		}
	}
}

func TestAReverseProxyAbortsWhenItsSourceFails(t *testing.T) {
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		io.WriteString(w, "part")
	}))
	defer source.Close()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: source.Listener.Addr().String()})
	if isComplete, _ := get(t, proxy.ServeHTTP); isComplete {
		t.Error("the response looks complete")
	}
}
