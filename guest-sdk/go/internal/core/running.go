package core

import (
	"runtime"
	"strings"
	"sync"
)

// Running is the present turn of a module. It stays nil in a test, where many run at once.
var Running *Turn

// The turns of tests, by the goroutines of their handlers.
var testedTurns sync.Map

// CallingTurn finds the turn for a function that takes no context, also in a test. It is nil outside a handler.
func CallingTurn() *Turn {
	if Running != nil {
		return Running
	}
	found, _ := testedTurns.Load(goroutineID())
	turn, _ := found.(*Turn)
	return turn
}

func (t *Turn) claimGoroutine() (release func()) {
	id := goroutineID()
	// An action's stub may run the handler of an entity.
	if outer, isNested := testedTurns.Swap(id, t); isNested {
		return func() { testedTurns.Store(id, outer) }
	}
	return func() { testedTurns.Delete(id) }
}

// Go tells the id only in a stack trace, which begins with "goroutine 7 [running]".
func goroutineID() string {
	var head [64]byte
	size := runtime.Stack(head[:], false)
	return strings.Fields(string(head[:size]))[1]
}
