package steadtest

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"stead"
	"stead/internal/core"
	"stead/internal/wire"
)

// host stands in for the host during one call.
type host struct {
	t           testing.TB
	lock        sync.Mutex
	result      *Result
	action      *Action
	requests    [][]byte
	pieces      []wire.Message
	connections *connections
	data        *data
}

func (h *host) Warn(text string)              { h.t.Error("warning:", text) }
func (h *host) Together(call core.Target)     { h.result.together = append(h.result.together, call) }
func (h *host) Connections() core.Connections { return h.connections }
func (h *host) Data() core.Data               { return h.data }
func (h *host) Announce(core.Effect)          {}
func (h *host) WhenGone(func(error))          {}
func (h *host) Retire()                       {}

// Other tests may run at the same time, so their goroutines cannot be told from the handler's.
func (h *host) Stragglers() string { return "" }

func (h *host) AddHeader(name, value string) error  { return h.add(h.result.headers, name, value) }
func (h *host) AddTrailer(name, value string) error { return h.add(h.result.trailers, name, value) }

func (h *host) add(to stead.Metadata, name, value string) error {
	if strings.ContainsFunc(value, func(char rune) bool { return char < ' ' || char > '~' }) {
		return errors.New("the value of " + name + " is not printable ASCII")
	}
	h.lock.Lock()
	defer h.lock.Unlock()
	to[name] = append(to[name], value)
	return nil
}

func (h *host) Secret(name string) (string, error) {
	if value, exists := h.action.Secrets[name]; exists {
		return value, nil
	}
	return "", errors.New("there is no secret " + name + "; add it to the action's Secrets")
}

func (h *host) Invoke(_ context.Context, call core.Target) ([]byte, error) {
	// The stubs of concurrent calls run one at a time, so they need no locks of their own.
	h.lock.Lock()
	defer h.lock.Unlock()
	var claims []byte
	if call.Service == core.HostService {
		isHandOver := call.Method == "HandOver"
		wrapped := wire.Message(call.Payload)
		call.Service = string(wrapped.Get(wire.UserCallService))
		call.Method = string(wrapped.Get(wire.UserCallMethod))
		call.Payload = wrapped.Get(wire.UserCallPayload)
		claims = wrapped.Get(wire.UserCallClaims)
		if isHandOver {
			h.result.forwards = append(h.result.forwards, call)
			return []byte("ticket"), nil
		}
	}
	return h.action.answer(call, claims)
}

func (h *host) Receive(context.Context) ([]byte, error) {
	h.lock.Lock()
	defer h.lock.Unlock()
	if len(h.requests) == 0 {
		return nil, io.EOF
	}
	next := h.requests[0]
	h.requests = h.requests[1:]
	return next, nil
}

func (h *host) Respond(_ context.Context, answer core.Answer, effects []core.Effect) error {
	h.lock.Lock()
	defer h.lock.Unlock()
	if h.action.function.IsHTTP {
		h.pieces = append(h.pieces, answer.Reply)
		answer = core.Answer{}
	}
	h.result.add(answer, effects)
	return nil
}
