package abi

import (
	"context"
	"runtime"

	"stead/internal/core"
)

// The host asks for the state by this method, and drops its output.
const pictureMethod = "stead.Picture"

var (
	entities     = map[uint32]*core.Entity{}
	newestEntity uint32
	// The receivers of actions, which live as long as the instance.
	actions = map[*core.Function]any{}
	// The number of goroutines when the present call began.
	goroutinesBefore int
)

// staticcheck does not know that the host calls these.
var _ = []any{realloc, describe, construct, destruct, restore, apply, snapshot, handle, replicate, act, update}

// begin starts a call whose arguments have been read.
func begin() {
	enter()
	leave()
	endInit()
	core.Running = nil
	goroutinesBefore = runtime.NumGoroutine()
}

func beginTurn(function *core.Function, method, payload string, metadata words, id string, nowMs int64) *core.Turn {
	command := core.Command{Method: method, Payload: asBytes(payload), Metadata: metadata.entries(), ID: id, NowMs: nowMs}
	begin()
	if method != pictureMethod {
		showInitOutput()
	}
	core.Running = &core.Turn{Context: context.Background(), Command: command, Host: host{}, Function: function}
	return core.Running
}

func lowerOutcome(outcome core.Outcome) uint32 {
	return make(words, 0, 1+outcomeWords).withOutcome(outcome).address()
}

// This is result<state-change, string>, and so also result<_, string>.
func lowerResult(change core.Change, err error) uint32 {
	if stacks := (host{}).Stragglers(); stacks != "" {
		crash("a goroutine outlives the event or snapshot that has started it; wait for it\n\n" + stacks)
	}
	if err != nil {
		return words{1}.withText(readable(err.Error())).withZeros(3).address()
	}
	return words{0}.withChange(change).address()
}

func (w words) withFunction(function *core.Function) words {
	w = w.withText(function.Service).withText(string(function.Kind)).withText(function.Journal)
	return w.with(function.SnapshotEvery, function.PassivateAfterMs).with(listOf(function.Settings, words.withEntry))
}

//go:wasmexport stead:function/discovery@0.1.0#describe
func describe() uint32 {
	defer reportPanic()
	begin()
	functions, descriptors, err := core.Describe()
	if err != nil {
		crash(err.Error())
	}
	return words{}.withBytes(descriptors).with(listOf(functions, words.withFunction)).withText(SDK).address()
}

//go:wasmimport [export]stead:function/entity@0.1.0 [resource-new]instance
func newHandle(number uint32) uint32

//go:wasmexport stead:function/entity@0.1.0#[constructor]instance
func construct(service, id string) uint32 {
	defer reportPanic()
	begin()
	defer noteDraws(draws(), "an entity's stead.New")
	newestEntity++
	for entities[newestEntity] != nil {
		newestEntity++
	}
	entities[newestEntity] = core.Find(service).NewEntity(id)
	return newHandle(newestEntity)
}

//go:wasmexport stead:function/entity@0.1.0#[dtor]instance
func destruct(self uint32) { delete(entities, self) }

//go:wasmexport stead:function/entity@0.1.0#[method]instance.restore
func restore(self uint32, typeName, data string) uint32 {
	defer reportPanic()
	begin()
	defer noteDraws(draws(), "the functions of stead.Snapshots")
	return lowerResult(core.Change{}, entities[self].Restore(core.Encoded{Type: typeName, Data: asBytes(data)}))
}

//go:wasmexport stead:function/entity@0.1.0#[method]instance.apply
func apply(self, list, length uint32) uint32 {
	defer reportPanic()
	events := words{list, length}.messages()
	begin()
	defer noteDraws(draws(), "the functions of stead.Apply")
	return lowerResult(core.Change{}, entities[self].Apply(events))
}

//go:wasmexport stead:function/entity@0.1.0#[method]instance.snapshot
func snapshot(self uint32) uint32 {
	defer reportPanic()
	begin()
	defer noteDraws(draws(), "the functions of stead.Snapshots")
	// An option<message> has the layout of a state-change that is none or an update.
	return words{}.withChange(core.Change{Update: entities[self].Snapshot()}).address()
}

//go:wasmexport stead:function/entity@0.1.0#[method]instance.handle
func handle(self uint32, method, payload string, metadata, entries uint32, id string, nowMs, _ int64) uint32 {
	defer reportPanic()
	if method != pictureMethod {
		defer warnOfDraws()
	}
	entity := entities[self]
	return lowerOutcome(entity.Handle(beginTurn(entity.Function, method, payload, words{metadata, entries}, id, nowMs)))
}

//go:wasmexport stead:function/replicated@0.1.0#handle
func replicate(service, entityID, method, payload string, metadata, entries uint32, id string, nowMs, _ int64) uint32 {
	defer reportPanic()
	turn := beginTurn(core.Find(service), method, payload, words{metadata, entries}, id, nowMs)
	return lowerOutcome(turn.Replicate(entityID))
}

//go:wasmexport stead:function/action@0.1.0#handle
func act(service, method, payload string, metadata, entries uint32, id string, nowMs, _ int64) uint32 {
	defer reportPanic()
	function := core.Find(service)
	turn := beginTurn(function, method, payload, words{metadata, entries}, id, nowMs)
	if actions[function] == nil {
		actions[function] = function.New()
		goroutinesBefore = runtime.NumGoroutine()
	}
	outcome := turn.Act(actions[function])
	for task := range pending {
		cancel(task)
	}
	return lowerOutcome(outcome)
}

//go:wasmexport stead:function/view@0.1.0#update
func update(service, id string, hasRow uint32, typeName, data string, list, length uint32) uint32 {
	defer reportPanic()
	events := words{list, length}.messages()
	begin()
	showInitOutput()
	defer warnOfDraws()
	defer noteDraws(draws(), "a view")
	var row *core.Encoded
	if hasRow != 0 {
		row = &core.Encoded{Type: typeName, Data: asBytes(data)}
	}
	return lowerResult(core.Find(service).UpdateRow(id, row, events))
}
