package stead_test

import (
	"context"
	"io"
	"strings"
	"testing"

	"stead"
	"stead/internal/core"
)

// failingHost ends each operation of a stream with one error.
type failingHost struct {
	core.Host
	err     error
	warning string
}

func (h *failingHost) Receive(context.Context) ([]byte, error)                   { return nil, h.err }
func (h *failingHost) Respond(context.Context, core.Answer, []core.Effect) error { return h.err }
func (h *failingHost) Warn(text string)                                          { h.warning = text }
func (*failingHost) WhenGone(func(error))                                        {}
func (*failingHost) Stragglers() string                                          { return "" }

func TestAStreamThatIgnoresALossIsWarned(t *testing.T) {
	isWarned := func(handler stead.Option, err error) bool {
		host := &failingHost{err: err}
		function := *core.Declaration(stead.Action[struct{}]("test.Stream", handler))
		turn := &core.Turn{Context: t.Context(), Command: core.Command{Method: "Do"}, Host: host, Function: function}
		turn.Act(function.New())
		return strings.Contains(host.warning, "streams_test.go:")
	}
	sends := stead.ServerStream("Do", func(_ *struct{}, _ *stead.ActionContext, in *Text, out *stead.Sender[*Text]) error {
		_ = out.Send(in)
		return nil
	})
	receives := stead.ClientStream("Do", func(_ *struct{}, _ *stead.ActionContext, in *stead.Receiver[*Text]) (*Text, error) {
		_, _ = in.Recv()
		return nil, nil
	})
	equal(t, isWarned(sends, &stead.Rejection{Code: stead.ResourceExhausted}), true)
	equal(t, isWarned(sends, context.Canceled), false)
	equal(t, isWarned(receives, context.Canceled), true)
	equal(t, isWarned(receives, io.EOF), false)
}
