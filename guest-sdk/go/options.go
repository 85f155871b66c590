package stead

import (
	"math"
	"reflect"
	"strconv"
	"time"

	"stead/internal/core"
)

// Option is a part of a function's declaration: a handler, a type of event, or a setting. An option for another kind
// of function fails the build.
type Option func(*core.Function)

const (
	century  = 36_525 * 24 * time.Hour
	countMax = 1_000_000_000
)

var (
	storedKinds = []core.Kind{core.EventSourced, core.Value}
	allKinds    = []core.Kind{core.EventSourced, core.Value, core.Replicated, core.Action, core.View}
)

// New makes the struct of an entity before its first event, or that of an action. The default is the zero value.
func New[T any](create func() *T) Option {
	site := core.CallSite(0)
	return func(f *core.Function) {
		if f.Allows(site, "New", core.EventSourced, core.Value, core.Action) {
			checkReceiver(f, site, reflect.TypeFor[*T]())
			f.New = func() any { return create() }
		}
	}
}

// Deadline limits the computing time of one call, to at most a minute. The default is a second.
func Deadline(limit time.Duration) Option {
	return duration("Deadline", named("deadline-ms"), limit, time.Millisecond, time.Minute, allKinds...)
}

// MemoryMaxMiB limits the memory of an instance, to at most 1,024 MiB. The default is 64, and 256 for an HTTP handler.
func MemoryMaxMiB(limit int) Option {
	return count("MemoryMaxMiB", named("memory-max-mib"), limit, 1024, allKinds...)
}

// Share sets how many entities may live in one instance, with its memory and its package-level variables: 1 to 1,000.
// The default is 64.
func Share(entities int) Option {
	return count("Share", named("share"), entities, 1000, storedKinds...)
}

// PassivateAfter removes an entity from memory when it has been idle for so long. The default is 30 seconds.
func PassivateAfter(idle time.Duration) Option {
	set := func(f *core.Function, ms int64) { f.PassivateAfterMs = uint32(ms) }
	return duration("PassivateAfter", set, idle, time.Millisecond, math.MaxUint32*time.Millisecond, storedKinds...)
}

// SnapshotEvery sets the number of events between the [Snapshots] of an entity. The default is 100.
func SnapshotEvery(events int) Option {
	set := func(f *core.Function, events int64) { f.SnapshotEvery = uint32(events) }
	return count("SnapshotEvery", set, events, countMax, core.EventSourced)
}

// History sets how many states of a value entity are kept: 1 to 1,000. The default is 1.
func History(states int) Option { return count("History", named("history"), states, 1000, core.Value) }

// ExpireAfter deletes an event-sourced or value entity after so long without a write. By default nothing expires.
func ExpireAfter(idle time.Duration) Option {
	return duration("ExpireAfter", named("expire-after-ms"), idle, time.Millisecond, century, storedKinds...)
}

// PurgeAfter sets the time in which an operator can restore a deleted entity. It may be 0. The default is the node's
// --purge-after.
func PurgeAfter(grace time.Duration) Option {
	return duration("PurgeAfter", named("purge-after-ms"), grace, 0, century, storedKinds...)
}

// KeepEvents lets the host trim a journal to at least so many of its newest events. It needs [Snapshots].
func KeepEvents(events int) Option {
	return count("KeepEvents", named("keep-events"), events, countMax, core.EventSourced)
}

// KeepFor lets the host trim the events that are older than this. It needs [Snapshots], and excludes [KeepEvents].
func KeepFor(age time.Duration) Option {
	return duration("KeepFor", named("keep-for-ms"), age, time.Millisecond, century, core.EventSourced)
}

// Version forces a rebuild of a view when it changes. The default is 1.
func Version(version int) Option {
	return count("Version", named("version"), version, countMax, core.View)
}

// InMemory stores nothing of a replicated entity: its data are gone when all nodes have stopped.
func InMemory() Option {
	site := core.CallSite(0)
	return func(f *core.Function) {
		if f.Allows(site, "InMemory", core.Replicated) {
			f.Set("durability", "memory")
		}
	}
}

type setter func(*core.Function, int64)

func named(setting string) setter {
	return func(f *core.Function, value int64) { f.Set(setting, strconv.FormatInt(value, 10)) }
}

func count(option string, set setter, value, most int, kinds ...core.Kind) Option {
	site := core.CallSite(1)
	return func(f *core.Function) {
		if value < 1 || value > most {
			f.Fail(site, "%s is %d; it must be 1 to %d", option, value, most)
		} else if f.Allows(site, option, kinds...) {
			set(f, int64(value))
		}
	}
}

func duration(option string, set setter, value, least, most time.Duration, kinds ...core.Kind) Option {
	site := core.CallSite(1)
	return func(f *core.Function) {
		if lacksUnit(value) {
			f.Fail(site, "%s is %v; multiply it by a unit such as time.Second", option, value)
		} else if value < least || value > most {
			f.Fail(site, "%s is %v; it must be %v to %v", option, value, least, most)
		} else if f.Allows(site, option, kinds...) {
			set(f, value.Milliseconds())
		}
	}
}

// A bare number is a valid time.Duration, of so many nanoseconds.
func lacksUnit(value time.Duration) bool { return value > 0 && value < time.Millisecond }

func checkReceiver(f *core.Function, site core.Site, receiver reflect.Type) {
	if receiver != f.Self {
		f.Fail(site, "this function is for a %v, but %s has a %v", receiver, f.Service, f.Self)
	}
}
