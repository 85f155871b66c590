package core

import (
	"fmt"
	"sync/atomic"
)

// A long stream may see any number of errors.
const watchedErrorsMax = 64

// watchedError notices whether anybody looks at it. Go lets a handler drop an error, where the other languages throw.
type watchedError struct {
	cause  error
	site   Site
	isRead atomic.Bool
}

func (e *watchedError) Error() string { return e.Unwrap().Error() }

func (e *watchedError) Unwrap() error {
	e.isRead.Store(true)
	return e.cause
}

// Watch wraps an error, so that a handler which succeeds without a look at it gets a warning. The turn may be nil.
func (t *Turn) Watch(err error, site Site) error {
	watched := &watchedError{cause: err, site: site}
	if t == nil {
		return watched
	}
	t.lock.Lock()
	defer t.lock.Unlock()
	if len(t.watched) < watchedErrorsMax {
		t.watched = append(t.watched, watched)
	}
	return watched
}

func (t *Turn) warnOfIgnoredErrors() {
	t.lock.Lock()
	defer t.lock.Unlock()
	for _, watched := range t.watched {
		if !watched.isRead.Load() {
			// The message may have personal data, and would make each warning a new one.
			code := Canceled
			if rejection := RejectionOf(watched.cause); rejection != nil {
				code = rejection.Code
			}
			const cure = "return it, log it, or examine it with stead.CodeOf"
			t.Host.Warn(fmt.Sprintf("%v: %s ignored an error with the code %v; %s", watched.site, t.Method, code, cure))
		}
	}
}
