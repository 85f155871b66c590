package abi

import (
	"strings"
	"unsafe"

	"stead/internal/core"
)

// The host's pointers are plain numbers, which the garbage collector does not see. So their memory stays in held
// until no goroutine is between enter and leave. An export's result stays there until the next call.
var (
	held    []unsafe.Pointer
	entered int
)

func enter() { entered++ }

func leave() {
	entered--
	if entered == 0 {
		clear(held)
		held = held[:0]
	}
}

// hold also moves the memory to the heap, because a stack may move.
func hold(pointer unsafe.Pointer) uint32 {
	// The append may start a collection, in which another goroutine must not change held.
	procPin()
	held = append(held, pointer)
	procUnpin()
	return uint32(uintptr(pointer))
}

//go:linkname procPin runtime.procPin
func procPin() int

//go:linkname procUnpin runtime.procUnpin
func procUnpin()

//go:wasmimport wasi_snapshot_preview1 stead_hold
func holdImports(on bool)

// The host calls this in the middle of an import, and traps if it calls another. But an allocation may read the clock,
// start a collection, or yield to another goroutine. The adapter prevents the first, and the pin the others. Without
// nosplit, the function could yield at its entry.
//
//go:wasmexport cabi_realloc
//go:nosplit
func realloc(old, oldSize, _, size uint32) uint32 {
	procPin()
	holdImports(true)
	address := allocate(old, oldSize, size)
	holdImports(false)
	procUnpin()
	return address
}

//go:noinline
func allocate(old, oldSize, size uint32) uint32 {
	address := hold(unsafe.Pointer(&make([]uint64, size/8+1)[0]))
	copy(sliceAt[byte](address, size), sliceAt[byte](old, oldSize))
	return address
}

func sliceAt[T any](address, length uint32) []T {
	if length == 0 {
		return nil
	}
	return unsafe.Slice((*T)(unsafe.Add(nil, address)), length)
}

// Go passes a string to the host as an address and a length, which is also the form of a list of bytes.
func asString(data []byte) string { return unsafe.String(unsafe.SliceData(data), len(data)) }
func asBytes(text string) []byte  { return unsafe.Slice(unsafe.StringData(text), len(text)) }

// words is a value in the ABI's layout. In this contract, nearly every field begins at a multiple of four bytes.
type words []uint32

// The sizes of types, in words.
const (
	callWords    = 8
	answerWords  = 1 + callWords
	outcomeWords = answerWords + 11
	// No import has a larger result.
	resultWords = 10
)

// newResult makes room for an import's result. It is zeroed, so a tag of one byte can be read as a word.
func newResult() words { return make(words, resultWords) }

func (w words) address() uint32 { return hold(unsafe.Pointer(unsafe.SliceData(w))) }

func (w words) with(values ...uint32) words { return append(w, values...) }

func (w words) withZeros(count int) words { return append(w, make(words, count)...) }

func (w words) withLong(value uint64) words { return append(w, uint32(value), uint32(value>>32)) }

func (w words) withFlag(flag bool) words {
	if flag {
		return append(w, 1)
	}
	return append(w, 0)
}

func (w words) withBytes(data []byte) words {
	return append(w, hold(unsafe.Pointer(unsafe.SliceData(data))), uint32(len(data)))
}

func (w words) withText(text string) words { return w.withBytes(asBytes(text)) }

// The host traps on a string that is not UTF-8, and a message for people may quote any bytes.
func readable(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

func listOf[T any](values []T, lower func(words, T) words) (address, length uint32) {
	if len(values) == 0 {
		return 0, 0
	}
	var elements words
	for _, value := range values {
		elements = lower(elements, value)
	}
	return elements.address(), uint32(len(values))
}

func (w words) withEntry(entry core.Entry) words { return w.withText(entry.Name).withText(entry.Value) }

func (w words) withMessage(message core.Encoded) words {
	return w.withText(message.Type).withBytes(message.Data)
}

func (w words) withCall(call core.Target) words {
	w = w.withText(call.Service).withText(call.Method).withBytes(call.Payload)
	return w.with(listOf(call.Metadata, words.withEntry))
}

func (w words) withEffect(effect core.Effect) words {
	return w.withCall(effect.Target).withFlag(effect.IsSynchronous)
}

func (w words) withAnswer(answer core.Answer) words {
	switch {
	case answer.HasReply:
		return w.with(0).withBytes(answer.Reply).withZeros(callWords - 2)
	case answer.Forward != nil:
		return w.with(1).withCall(*answer.Forward)
	}
	return w.with(2).withZeros(callWords)
}

func (w words) withChange(change core.Change) words {
	switch {
	case change.Update != nil:
		return w.with(1).withMessage(*change.Update)
	case change.Deletes:
		return w.with(2).withZeros(4)
	}
	return w.withZeros(5)
}

// Each tag is padded, because the times are aligned to eight bytes.
func (w words) withTimer(timer core.Timer) words {
	w = w.withText(timer.Name).withFlag(timer.IsSet).with(0)
	w = w.withFlag(timer.IsAt).with(0).withLong(timer.DueMs)
	w = w.withFlag(timer.EveryMs > 0).with(0).withLong(timer.EveryMs)
	return w.withText(timer.Method).withBytes(timer.Payload)
}

// This is result<outcome, rejection>. An action's conclusion has the layout of its beginning.
func (w words) withOutcome(outcome core.Outcome) words {
	if rejection := outcome.Rejection; rejection != nil {
		w = w.with(1, uint32(rejection.Code)).withText(readable(rejection.Message))
		w = w.with(listOf(core.DetailsOf(rejection), words.withMessage)).withZeros(answerWords - 5)
	} else {
		w = w.with(0).withAnswer(outcome.Answer)
	}
	w = w.with(listOf(outcome.Effects, words.withEffect)).with(listOf(outcome.Events, words.withMessage))
	return w.withChange(outcome.Change).with(listOf(outcome.Timers, words.withTimer))
}

// The readers below copy nothing: each list has an allocation of its own, which the host does not touch again.

func (w words) bytes() []byte { return sliceAt[byte](w[0], w[1]) }

func (w words) text() string { return asString(w.bytes()) }

func readList[T any](list words, elementWords uint32, lift func(words) T) []T {
	elements := sliceAt[uint32](list[0], list[1]*elementWords)
	values := make([]T, list[1])
	for index := range list[1] {
		values[index] = lift(elements[index*elementWords:])
	}
	return values
}

func (w words) entries() []core.Entry {
	return readList(w, 4, func(entry words) core.Entry { return core.Entry{Name: entry.text(), Value: entry[2:].text()} })
}

func (w words) messages() []core.Encoded {
	return readList(w, 4, func(message words) core.Encoded {
		return core.Encoded{Type: message.text(), Data: message[2:].bytes()}
	})
}

func (w words) rejection() error {
	return core.NewRejection(core.Code(w[0]), w[1:].text(), w[3:].messages())
}
