package abi

import (
	"context"
	"encoding/binary"
	"io"
	"math"
	"os"
	"time"

	"stead/internal/core"
)

// A goroutine that waits for the host starts a task, and blocks on a channel. The module itself may only block when
// no goroutine can run, and only until Go's next timer. Go's scheduler tells both to poll_oneoff. The adapter
// (cmd/builder/wasi.wat) then makes the file idleFile readable, with the timeout as its content, and so wakes pump.
const idleFile = 1000

// A sleep of this length ends when the caller has gone.
const untilGoneMs = 1<<63 + 1

// The cases of the variant `finished`.
const (
	called = iota
	slept
	received
	sent
	responded
	read
)

// Finished is the result of a task. Err is io.EOF at the end of a stream.
type Finished struct {
	Data    []byte
	Status  int
	Headers []core.Entry
	Err     error
}

// Task is work that the host does for an action.
type Task struct {
	// Number is 0 if the host has refused the task.
	Number uint32
	done   chan Finished
}

// Goroutines change this only while pinned, because a collection may switch between them anywhere else.
var pending = map[uint32]func(Finished){}

func init() { go pump() }

func pump() {
	idle := os.NewFile(idleFile, "idle")
	timeout := make([]byte, 8)
	for {
		if _, err := idle.Read(timeout); err != nil {
			crash("the module lacks Stead's adapter; build it with `stead build`: " + err.Error())
		}
		wait(time.Duration(binary.LittleEndian.Uint64(timeout)))
	}
}

// The timeout is negative if Go has no timer.
func wait(timeout time.Duration) {
	if core.Running == nil || core.Running.Function.Kind != core.Action {
		crash("the code sleeps or is blocked, but only actions can wait; use ctx.SetTimer or ctx.Effect\n" + stacks(true))
	}
	if timeout < 0 && len(pending) == 0 {
		crash("deadlock: all goroutines are blocked, and none waits for the host or a timer\n" + stacks(true))
	}
	enter()
	defer leave()
	result := newResult()
	hostWait(timeout >= 0, uint32(min((timeout-1).Milliseconds()+1, math.MaxUint32)), result.address())
	if notify := takePending(result[1]); notify != nil {
		notify(result[2:].finished())
	}
}

func addPending(task uint32, notify func(Finished)) {
	procPin()
	pending[task] = notify
	procUnpin()
}

func takePending(task uint32) func(Finished) {
	procPin()
	defer procUnpin()
	notify := pending[task]
	delete(pending, task)
	return notify
}

func (w words) finished() Finished {
	kind := w[0]
	hasFailed := w[1] != 0
	value := w[2:]
	if kind == slept || kind == sent {
		// result<_, gone> needs no alignment, so its reason is the byte after its tag.
		value = words{w[1] >> 8}
	}
	switch {
	case hasFailed && (kind == called || kind == responded || kind == read):
		return Finished{Err: value.rejection()}
	case hasFailed && value[0] == 0:
		return Finished{Err: &core.Rejection{Code: core.Canceled, Message: "the caller went away"}}
	case hasFailed:
		return Finished{Err: &core.Rejection{Code: core.DeadlineExceeded, Message: "the caller's deadline has passed"}}
	case kind == called:
		return Finished{Data: value.bytes()}
	case kind == responded:
		return Finished{Status: int(value[0]), Headers: value[1:].entries()}
	case kind == slept || kind == sent:
		return Finished{}
	case value[0] == 0:
		return Finished{Err: io.EOF}
	}
	return Finished{Data: value[1:].bytes()}
}

// start calls an import that returns result<task, rejection>.
func start(call func(result uint32)) Task {
	enter()
	defer leave()
	task := Task{done: make(chan Finished, 1)}
	result := newResult()
	call(result.address())
	if result[0] != 0 {
		task.done <- Finished{Err: result[1:].rejection()}
	} else if result[1] != 0 {
		task.Number = result[1]
		addPending(task.Number, func(finished Finished) { task.done <- finished })
	}
	return task
}

// Await waits for the task, and cancels it if the context ends first.
func (t Task) Await(ctx context.Context) Finished {
	select {
	case finished := <-t.done:
		return finished
	case <-ctx.Done():
	}
	if len(t.done) > 0 {
		return <-t.done
	}
	cancel(t.Number)
	return Finished{Err: context.Cause(ctx)}
}

// cancel ends a task, unless it has finished.
func cancel(task uint32) {
	if takePending(task) != nil {
		hostCancel(task)
	}
}

func startCall(call core.Target) Task {
	return start(func(result uint32) {
		metadata, entries := listOf(call.Metadata, words.withEntry)
		hostStartCall(call.Service, call.Method, asString(call.Payload), metadata, entries, result)
	})
}

func (host) Invoke(ctx context.Context, call core.Target) ([]byte, error) {
	finished := startCall(call).Await(ctx)
	return finished.Data, finished.Err
}

func (host) Receive(ctx context.Context) ([]byte, error) {
	finished := start(func(result uint32) { hostStartReceive(result) }).Await(ctx)
	return finished.Data, finished.Err
}

func (host) Respond(ctx context.Context, answer core.Answer, effects []core.Effect) error {
	return start(func(result uint32) {
		w := words{}.withAnswer(answer).with(listOf(effects, words.withEffect))
		hostStartSend(w[0], w[1], w[2], w[3], w[4], w[5], w[6], w[7], w[8], w[9], w[10], result)
	}).Await(ctx).Err
}

func (host) Announce(effect core.Effect) {
	prefix := "Effect/"
	if effect.IsSynchronous {
		prefix = "EffectSync/"
	}
	call := effect.Target
	call.Method = prefix + call.Service + "/" + call.Method
	call.Service = core.HostService
	// An older host takes the announcement for a call. A refusal is repeated when the host gets the effect itself.
	cancel(startCall(call).Number)
}

func (host) WhenGone(notify func(error)) {
	if task := start(func(result uint32) { hostStartSleep(untilGoneMs, result) }); task.Number != 0 {
		addPending(task.Number, func(finished Finished) { notify(finished.Err) })
	}
}

// The host discards an instance that leaves it a task.
func (host) Retire() { takePending(start(func(result uint32) { hostStartSleep(0, result) }).Number) }

//go:wasmimport stead:function/tasks@0.1.0 start-call
func hostStartCall(service, method, payload string, metadata, entries, result uint32)

//go:wasmimport stead:function/tasks@0.1.0 start-sleep
func hostStartSleep(ms uint64, result uint32)

//go:wasmimport stead:function/tasks@0.1.0 start-receive
func hostStartReceive(result uint32)

//go:wasmimport stead:function/tasks@0.1.0 start-send
func hostStartSend(tag, a1, a2, a3, a4, a5, a6, a7, a8, effects, count, result uint32)

//go:wasmimport stead:function/tasks@0.1.0 cancel
func hostCancel(task uint32)

//go:wasmimport stead:function/tasks@0.1.0 wait
func hostWait(hasTimeout bool, timeoutMs, result uint32)
