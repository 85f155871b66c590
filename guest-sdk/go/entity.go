package stead

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"stead/internal/core"
)

// Context is a command of an event-sourced entity. Its changes take effect together when the handler has returned
// without an error. It is for one goroutine, and must not be kept.
type Context struct{ entityContext }

func (*Context) of(turn *core.Turn) any { return &Context{entityContext{anyContext{turn}}} }

// Emit adds an event as it is now, at most 1,000 in a command. The events are applied when the handler has returned,
// so use [ReplyWith] to respond with the new state. It panics for an undeclared type, and after Delete or Erase.
func (c *Context) Emit(event proto.Message) {
	c.turn.MustBeOpen("Emit")
	name := core.NameOf(event)
	switch known := c.turn.Function.Events[name]; {
	case core.IsNil(event):
		panic("the event is nil")
	case c.turn.Change.Deletes:
		panic("the command emits an event after it has deleted its entity; emit it before")
	case known == nil:
		panic(name + " is no event of " + c.turn.Function.Service + "; declare it with stead.Apply or stead.Ignore")
	case known.Become != nil:
		panic(name + " is an older event; emit what it has become")
	}
	c.turn.Events = append(c.turn.Events, core.Encode(event))
}

// ValueContext is a command of a value entity whose state is an S. Its changes take effect together when the handler
// has returned without an error. It is for one goroutine, and must not be kept.
type ValueContext[S proto.Message] struct{ entityContext }

func (*ValueContext[S]) of(turn *core.Turn) any {
	return &ValueContext[S]{entityContext{anyContext{turn}}}
}

// State returns this command's copy of the stored state, or an empty message. A change of it needs Update.
func (c *ValueContext[S]) State() S { return c.turn.Entity.State().(S) }

// Exists reports whether the entity has a stored state.
func (c *ValueContext[S]) Exists() bool { return c.turn.Entity.Stored != nil }

// Update stores this message, as it is when the handler returns. Of a command's updates and deletions, the last one
// counts. It panics for nil, and after Erase.
func (c *ValueContext[S]) Update(state S) {
	c.turn.MustBeOpen("Update")
	if core.IsNil(state) {
		panic("the state is nil; to remove it, call ctx.Delete")
	}
	if c.turn.Erases {
		panic("the command updates the state after it has erased its entity; store it with another command")
	}
	c.turn.Change.Deletes = false
	c.turn.Updated = state
}

// entityContext has the methods that event-sourced and value entities share.
type entityContext struct{ anyContext }

// EntityID returns the id of this entity.
func (c entityContext) EntityID() string { return c.turn.EntityID }

// Together names a call of another event-sourced or value entity, which takes effect with this command or not at all.
// Such calls run when the handler has returned. If one is rejected, the caller gets that rejection.
func (c entityContext) Together(call Call) {
	c.turn.MustBeOpen("Together")
	c.turn.Host.Together(call.target())
}

// Delete deletes the entity after this command's events: later commands find a new one. Its earlier timers and its
// expiry end. An operator can restore it until its data are purged.
func (c entityContext) Delete() {
	c.turn.MustBeOpen("Delete")
	c.turn.Change.Deletes = true
	c.turn.Updated = nil
}

// Erase deletes the entity, and removes its data for good before the response leaves. The command's events and timers
// are not stored. Its effects are delivered and its response is kept for a retry, so put no personal data into them.
func (c entityContext) Erase() {
	c.turn.MustBeOpen("Erase")
	c.Delete()
	c.turn.Erases = true
}

// ExpireAfter deletes this entity after so long without a write, from 1 ms to 100 years. It replaces the option
// [ExpireAfter] until another command changes it, and itself counts as a write.
func (c entityContext) ExpireAfter(idle time.Duration) {
	c.turn.MustBeOpen("ExpireAfter")
	if idle < time.Millisecond || idle > century {
		panic(fmt.Sprintf("ExpireAfter is %v; it must be 1 ms to 100 years", idle))
	}
	c.turn.Expiry = &core.Timer{IsSet: true, DueMs: wholeMs(idle), Method: core.ExpireOrder}
}

// NeverExpire keeps this entity, whatever its declaration or an earlier command says.
func (c entityContext) NeverExpire() {
	c.turn.MustBeOpen("NeverExpire")
	c.turn.Expiry = &core.Timer{}
}

// Schedule says when a timer fires. One without any time fires at once, with a warning.
type Schedule struct {
	// After or At is the first time.
	After time.Duration
	At    time.Time
	// Every repeats the timer until it is cancelled. It is at least 100 ms, and the default of After.
	Every time.Duration
	// Cron repeats it by a calendar instead, such as "0 9 * * MON-FRI", in a Zone such as "Europe/Berlin".
	Cron, Zone string
}

// AsTime makes the start of 1970 of a missing Timestamp.
func (s Schedule) lacksTime() bool {
	return s.After == 0 && s.Every == 0 && s.Cron == "" && (s.At.IsZero() || s.At.UnixMilli() == 0)
}

// SetTimer sets or replaces a timer of this entity. The call is of a unary method of its own service, without options.
func (c entityContext) SetTimer(name string, when Schedule, call Call) {
	switch {
	case call.Service != c.turn.Function.Service:
		panic("the timer " + name + " cannot carry a command for " + call.Service + "; add an effect when it fires")
	case len(call.Metadata) > 0:
		panic("the timer " + name + " cannot carry metadata; put it into the request")
	case when.After != 0 && !when.At.IsZero():
		panic("the timer " + name + " has both After and At; choose one")
	case when.Every != 0 && (when.Every < 100*time.Millisecond || when.Cron != ""):
		panic(fmt.Sprintf("the timer %s has Every: %v, which must be at least 100 ms, and excludes Cron", name, when.Every))
	case (when.Cron == "") != (when.Zone == ""):
		panic("the timer " + name + ` needs Cron and Zone together, as in Cron: "0 9 * * *", Zone: "Europe/Berlin"`)
	case when.lacksTime():
		c.turn.Host.Warn(core.CallSite(0).String() + ": all times of the Schedule are zero, so the timer fires at once; " +
			"if you mean that, write At: ctx.Now()")
	case lacksUnit(when.After):
		c.turn.Host.Warn(core.CallSite(0).String() + ": After is below 1 ms; multiply it by a unit such as time.Second")
	}
	timer := core.Timer{Name: name, IsSet: true, Method: call.Method, Payload: core.Marshal(call.Request)}
	timer.DueMs = wholeMs(cmp.Or(when.After, when.Every))
	timer.EveryMs = wholeMs(when.Every)
	if !when.At.IsZero() {
		timer.IsAt = true
		timer.DueMs = uint64(max(0, when.At.UnixMilli()))
	}
	if when.Cron != "" {
		timer.Method += "|" + when.Cron + "|" + when.Zone
	}
	c.changeTimer("SetTimer", timer)
}

// CancelTimer cancels the timer of this name, if there is one.
func (c entityContext) CancelTimer(name string) { c.changeTimer("CancelTimer", core.Timer{Name: name}) }

// FiredTimer returns the name of the timer that has sent this command, or the empty string.
func (c entityContext) FiredTimer() string {
	name, _ := c.turn.Lookup(core.TimerName)
	return name
}

func (c entityContext) changeTimer(operation string, timer core.Timer) {
	c.turn.MustBeOpen(operation)
	if timer.Name == "" {
		// The host would take it for an order about the entity's expiry.
		panic("the timer's name is empty; it must have 1 to 256 bytes")
	}
	c.turn.Timers = append(c.turn.Timers, timer)
}
