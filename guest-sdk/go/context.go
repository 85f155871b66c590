package stead

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"stead/internal/core"
)

// anyContext has the methods that the contexts of all kinds share.
type anyContext struct{ turn *core.Turn }

// Deadline implements context.Context. Only an action has the deadline of its caller.
func (c anyContext) Deadline() (time.Time, bool) { return c.turn.Deadline() }

// Done implements context.Context.
func (c anyContext) Done() <-chan struct{} { return c.turn.Done() }

// Err implements context.Context.
func (c anyContext) Err() error { return c.turn.Err() }

// Value implements context.Context.
func (c anyContext) Value(key any) any { return c.turn.Value(key) }

// CommandID returns the caller's idempotency key, or else an id from the host. A retry has the same one.
func (c anyContext) CommandID() string { return c.turn.ID }

// Now returns the time at which the call began, in UTC. Unlike time.Now, it follows the clock of a test.
func (c anyContext) Now() time.Time { return time.UnixMilli(c.turn.NowMs).UTC() }

// PlannedTime returns the time for which a schedule, or a timer with Cron, has planned this call.
func (c anyContext) PlannedTime() (planned time.Time, ok bool) {
	text, _ := c.turn.Lookup(core.PlannedMs)
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return time.Time{}, false
	}
	return time.UnixMilli(ms).UTC(), true
}

// Metadata returns a copy of the caller's metadata, without credentials. A consumer finds the entity's id in
// "ce-subject".
func (c anyContext) Metadata() Metadata {
	metadata := Metadata{}
	for _, entry := range c.turn.Metadata {
		metadata[entry.Name] = append(metadata[entry.Name], entry.Value)
	}
	return metadata
}

// Caller returns the claim "sub" of the token that the host has checked. It is empty without a token, and in an effect
// or a call of another function, so refuse the empty string before you compare it with an owner.
func (c anyContext) Caller() string {
	caller, _ := c.turn.Lookup(core.ClaimPrefix + "sub")
	return caller
}

// Claims returns the values of a claim in the caller's token. Nested ones have names like "realm_access.roles".
func (c anyContext) Claims(name string) []string { return c.Metadata()[core.ClaimPrefix+name] }

// Setting returns a setting of the live revision. If there is none, the handler ends, and the call fails with
// Internal. A deploy may change a setting, so put it into an event if the state needs it.
func (c anyContext) Setting(name string) string {
	value, exists := c.turn.Lookup(core.SettingPrefix + name)
	if !exists {
		var names []string
		for _, entry := range c.turn.Metadata {
			if other, isSetting := strings.CutPrefix(entry.Name, core.SettingPrefix); isSetting {
				names = append(names, other)
			}
		}
		c.turn.Abort(Internal, "there is no setting "+name+"; the module has "+
			cmp.Or(strings.Join(names, ", "), "none")+". Write it into stead.project.toml, and deploy again")
	}
	return value
}

// Header adds a header to the response, even to a rejection. The value is printable ASCII, or base64 if the name ends
// in "-bin". If the host refuses the header, the handler ends, and the call fails with Internal.
func (c anyContext) Header(name, value string) {
	c.turn.MustBeOpen("Header")
	c.abortOn(c.turn.Host.AddHeader(strings.ToLower(name), value))
}

// Trailer is Header for a trailer.
func (c anyContext) Trailer(name, value string) {
	c.turn.MustBeOpen("Trailer")
	c.abortOn(c.turn.Host.AddTrailer(strings.ToLower(name), value))
}

func (c anyContext) abortOn(err error) {
	if err != nil {
		c.turn.Abort(Internal, err.Error())
	}
}

// Effect calls another function, and ignores its result. An event-sourced or value entity stores the effect with its
// change, and the host delivers it at least once. An action's effect starts before the response or its next message
// leaves, even if the action fails.
func (c anyContext) Effect(call Call) { c.turn.AddEffect(core.Effect{Target: call.target()}) }

// EffectSync is Effect, but the response waits for the first attempt.
func (c anyContext) EffectSync(call Call) {
	c.turn.AddEffect(core.Effect{Target: call.target(), IsSynchronous: true})
}

// Forward lets another function respond instead, once the command's change is durable. The result is no failure, and
// the handler must return it as it is. A second Forward panics.
//
//	return nil, ctx.Forward(getCart.With(request))
func (c anyContext) Forward(call Call) error { return c.turn.Forward(call.target()) }

// ActionContext is a call of an action or an HTTP handler. Several goroutines may use it.
//
// As a context.Context, it ends at the caller's deadline and when the handler returns. That of a stream or an HTTP
// request also ends when the caller goes away.
type ActionContext struct{ anyContext }

func (*ActionContext) of(turn *core.Turn) any { return &ActionContext{anyContext{turn}} }

// FromContext returns the action from whose context ctx derives, as the context of an HTTP handler's request does. It
// panics for any other context.
func FromContext(ctx context.Context) *ActionContext {
	turn := core.TurnOf(ctx)
	if turn == nil || turn.Function.Kind != core.Action {
		panic("the context does not derive from that of an action or an HTTP handler; in a test, use package steadtest")
	}
	return &ActionContext{anyContext{turn}}
}

// Secret returns the present value of a secret that the deploy has granted. Ask for it in each call, because it may
// change. If there is none, the handler ends, and the call fails with Internal: no code runs on with an empty key.
func (c *ActionContext) Secret(name string) string {
	c.turn.MustBeOpen("Secret")
	value, err := c.turn.Host.Secret(name)
	c.abortOn(err)
	return value
}

// ReplicatedContext is a command of a replicated entity. Its effects are not stored together with its change.
type ReplicatedContext struct{ anyContext }

func (*ReplicatedContext) of(turn *core.Turn) any { return &ReplicatedContext{anyContext{turn}} }

// EntityID returns the id of this entity.
func (c *ReplicatedContext) EntityID() string { return c.turn.EntityID }

// DeleteForever deletes the entity. Later commands are rejected, and concurrent changes of other nodes are lost.
func (c *ReplicatedContext) DeleteForever() {
	c.turn.MustBeOpen("DeleteForever")
	c.turn.Change.Deletes = true
}

// StreamTurn is the reason why the handler of a method with (stead.streamed_command) runs.
type StreamTurn string

// The turns of a streamed command.
const (
	StreamOpened   StreamTurn = "opened"    // The call begins.
	StreamChanged  StreamTurn = "changed"   // The data have changed. The handler must not change them.
	StreamCanceled StreamTurn = "cancelled" // The stream ends, although the handler has kept it open.
)

// StreamTurn returns why the handler of a streamed command runs.
func (c *ReplicatedContext) StreamTurn() StreamTurn {
	turn, _ := c.turn.Lookup(core.StreamTurn)
	return cmp.Or(StreamTurn(turn), StreamOpened)
}

// EndStream ends a streamed command after the response of this turn.
func (c *ReplicatedContext) EndStream() {
	c.turn.MustBeOpen("EndStream")
	c.turn.EndsStream = true
}
