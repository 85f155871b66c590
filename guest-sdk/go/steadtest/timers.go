package steadtest

import (
	"strconv"
	"strings"
	"time"

	"stead"
	"stead/internal/core"
)

type timer struct {
	schedule stead.Schedule
	method   string
	payload  []byte
}

// Timers returns the entity's timers by their names. At is the next time, or with Cron the time from which it counts.
func (e *Entity) Timers() map[string]stead.Schedule {
	schedules := map[string]stead.Schedule{}
	for name, timer := range e.timers {
		schedules[name] = timer.schedule
	}
	return schedules
}

// Fire moves Now on to a timer's At, and sends its command. For a timer with Cron, set Now to the planned time first.
func (e *Entity) Fire(name string) *Result {
	e.t.Helper()
	due, isSet := e.timers[name]
	if !isSet {
		e.t.Fatalf("the entity has no timer %q, but %v", name, e.Timers())
	}
	if due.schedule.At.After(e.Now) {
		e.Now = due.schedule.At
	}
	options := []stead.CallOption{stead.WithMetadata(core.TimerName, name)}
	switch {
	case due.schedule.Cron != "":
		options = append(options, stead.WithMetadata(core.PlannedMs, strconv.FormatInt(e.Now.UnixMilli(), 10)))
	case due.schedule.Every > 0:
		due.schedule.At = e.Now.Add(due.schedule.Every)
		e.timers[name] = due
	default:
		delete(e.timers, name)
	}
	return e.run(due.method, due.payload, options, nil)
}

func (e *Entity) changeTimers(changes []core.Timer) {
	e.t.Helper()
	for _, change := range changes {
		delete(e.timers, change.Name)
		if !change.IsSet || change.Name == "" {
			continue
		}
		schedule := stead.Schedule{Every: time.Duration(change.EveryMs) * time.Millisecond}
		if change.IsAt {
			schedule.At = time.UnixMilli(int64(change.DueMs)).UTC()
		} else {
			schedule.At = e.Now.Add(time.Duration(change.DueMs) * time.Millisecond)
		}
		method, calendar, _ := strings.Cut(change.Method, "|")
		schedule.Cron, schedule.Zone, _ = strings.Cut(calendar, "|")
		if named := entityOf(decode(e.handler(method).In, change.Payload)); named != "" && named != e.id {
			e.t.Errorf("the timer %s names the entity %q, but a timer always calls its own, %q; to call the other one "+
				"later, let the timer's handler send an effect", change.Name, named, e.id)
		}
		e.timers[change.Name] = timer{schedule, method, change.Payload}
	}
}
