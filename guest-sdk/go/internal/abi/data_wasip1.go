package abi

import "stead/internal/core"

// So many keys or elements are read at once.
const pageSize = 1000

func (host) Data() core.Data { return data{} }

type data struct{}

// enterAt is enter for an import that takes a place.
func enterAt(place core.Place) (steps, count uint32) {
	enter()
	return listOf(place, words.withText)
}

// change calls an import that returns result<bool, string> or result<_, string>.
func change(at core.Place, call func(steps, count, result uint32)) bool {
	steps, count := enterAt(at)
	defer leave()
	result := newResult()
	call(steps, count, result.address())
	if result[0] != 0 {
		core.Running.Abort(core.ResourceExhausted, result[1:].text())
	}
	return result[1] != 0
}

func page(at core.Place, after *string, call func(steps, count uint32, after string, result uint32)) []string {
	steps, count := enterAt(at)
	defer leave()
	if after == nil {
		after = new(string)
	}
	result := newResult()
	call(steps, count, *after, result.address())
	return readList(result, 2, words.text)
}

func (data) Counter(at core.Place) int64 {
	defer leave()
	return hostCounter(enterAt(at))
}

func (data) CounterAdd(at core.Place, n int64) int64 {
	steps, count := enterAt(at)
	defer leave()
	result := newResult()
	hostCounterAdd(steps, count, n, result.address())
	if result[0] != 0 {
		core.Running.Abort(core.ResourceExhausted, result[2:].text())
	}
	return int64(result[2]) | int64(result[3])<<32
}

func (data) Flag(at core.Place) bool {
	defer leave()
	return hostFlag(enterAt(at)) != 0
}

func (data) Register(at core.Place) (string, bool) {
	steps, count := enterAt(at)
	defer leave()
	result := newResult()
	hostRegister(steps, count, result.address())
	return result[1:].text(), result[0] != 0
}

func (data) RegisterSet(at core.Place, value string, clock core.ClockKind, custom int64) bool {
	return change(at, func(steps, count, result uint32) {
		hostRegisterSet(steps, count, value, uint32(clock), custom, result)
	})
}

func (data) Votes(at core.Place) (votesFor, voters int, mine bool) {
	steps, count := enterAt(at)
	defer leave()
	result := newResult()
	hostVotes(steps, count, result.address())
	return int(result[0]), int(result[1]), result[2] != 0
}

func (data) Vote(at core.Place, vote bool) {
	change(at, func(steps, count, result uint32) { hostVote(steps, count, vote, result) })
}

func (data) FlagEnable(at core.Place) {
	change(at, func(steps, count, result uint32) { hostFlagEnable(steps, count, result) })
}

func (data) SetSize(at core.Place) int {
	defer leave()
	return int(hostSetSize(enterAt(at)))
}

func (data) SetContains(at core.Place, element string) bool {
	steps, count := enterAt(at)
	defer leave()
	return hostSetContains(steps, count, element) != 0
}

func (data) SetElements(at core.Place, after *string) []string {
	return page(at, after, func(steps, count uint32, last string, result uint32) {
		hostSetElements(steps, count, after != nil, last, pageSize, result)
	})
}

func (data) SetInsert(at core.Place, element string) bool {
	return change(at, func(steps, count, result uint32) { hostSetInsert(steps, count, element, result) })
}

func (data) SetAdd(at core.Place, element string) bool {
	return change(at, func(steps, count, result uint32) { hostSetAdd(steps, count, element, result) })
}

func (data) SetRemove(at core.Place, element string) bool {
	return change(at, func(steps, count, result uint32) { hostSetRemove(steps, count, element, result) })
}

func (data) SetClear(at core.Place) {
	change(at, func(steps, count, result uint32) { hostSetClear(steps, count, result) })
}

func (data) MapSize(at core.Place) int {
	defer leave()
	return int(hostMapSize(enterAt(at)))
}

func (data) MapContains(at core.Place, key string) bool {
	steps, count := enterAt(at)
	defer leave()
	return hostMapContains(steps, count, key) != 0
}

func (data) MapKeys(at core.Place, after *string) []string {
	return page(at, after, func(steps, count uint32, last string, result uint32) {
		hostMapKeys(steps, count, after != nil, last, pageSize, result)
	})
}

func (data) MapRemove(at core.Place, key string) bool {
	return change(at, func(steps, count, result uint32) { hostMapRemove(steps, count, key, result) })
}

func (data) MapClear(at core.Place) {
	change(at, func(steps, count, result uint32) { hostMapClear(steps, count, result) })
}

//go:wasmimport stead:function/data@0.1.0 counter
func hostCounter(steps, count uint32) int64

//go:wasmimport stead:function/data@0.1.0 counter-add
func hostCounterAdd(steps, count uint32, n int64, result uint32)

//go:wasmimport stead:function/data@0.1.0 flag
func hostFlag(steps, count uint32) uint32

//go:wasmimport stead:function/data@0.1.0 register
func hostRegister(steps, count, result uint32)

//go:wasmimport stead:function/data@0.1.0 register-set
func hostRegisterSet(steps, count uint32, value string, clock uint32, custom int64, result uint32)

//go:wasmimport stead:function/data@0.1.0 votes
func hostVotes(steps, count, result uint32)

//go:wasmimport stead:function/data@0.1.0 vote
func hostVote(steps, count uint32, vote bool, result uint32)

//go:wasmimport stead:function/data@0.1.0 flag-enable
func hostFlagEnable(steps, count, result uint32)

//go:wasmimport stead:function/data@0.1.0 set-size
func hostSetSize(steps, count uint32) uint64

//go:wasmimport stead:function/data@0.1.0 set-contains
func hostSetContains(steps, count uint32, element string) uint32

//go:wasmimport stead:function/data@0.1.0 set-elements
func hostSetElements(steps, count uint32, hasAfter bool, after string, limit, result uint32)

//go:wasmimport stead:function/data@0.1.0 set-insert
func hostSetInsert(steps, count uint32, element string, result uint32)

//go:wasmimport stead:function/data@0.1.0 set-add
func hostSetAdd(steps, count uint32, element string, result uint32)

//go:wasmimport stead:function/data@0.1.0 set-remove
func hostSetRemove(steps, count uint32, element string, result uint32)

//go:wasmimport stead:function/data@0.1.0 set-clear
func hostSetClear(steps, count, result uint32)

//go:wasmimport stead:function/data@0.1.0 map-size
func hostMapSize(steps, count uint32) uint64

//go:wasmimport stead:function/data@0.1.0 map-contains
func hostMapContains(steps, count uint32, key string) uint32

//go:wasmimport stead:function/data@0.1.0 map-keys
func hostMapKeys(steps, count uint32, hasAfter bool, after string, limit, result uint32)

//go:wasmimport stead:function/data@0.1.0 map-remove
func hostMapRemove(steps, count uint32, key string, result uint32)

//go:wasmimport stead:function/data@0.1.0 map-clear
func hostMapClear(steps, count, result uint32)
