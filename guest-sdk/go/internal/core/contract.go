// Package core runs a module's functions. The public packages give it types, and package abi or the test kit gives it
// a host. It knows nothing of WebAssembly.
package core

import "context"

// The types of this file mirror wit/function.wit, which explains them.

// Encoded is a serialized message with the name of its type.
type Encoded struct {
	Type string
	Data []byte
}

// Entry is a piece of metadata, a header or a setting.
type Entry struct{ Name, Value string }

// Command is one call of a method.
type Command struct {
	Method   string
	Payload  []byte
	Metadata []Entry
	ID       string
	NowMs    int64
}

// Target is an encoded call of another function.
type Target struct {
	Service, Method string
	Payload         []byte
	Metadata        []Entry
}

// Answer is a reply, a forward, or nothing if it is the zero value.
type Answer struct {
	HasReply bool
	Reply    []byte
	Forward  *Target
}

// Effect is a call whose result is ignored.
type Effect struct {
	Target
	IsSynchronous bool
}

// Change updates or deletes a state or a row. The zero value changes nothing.
type Change struct {
	Update  *Encoded
	Deletes bool
}

// Timer sets or cancels a timer. Without a name it is an order to the host.
type Timer struct {
	Name           string
	IsSet, IsAt    bool
	DueMs, EveryMs uint64
	Method         string
	Payload        []byte
}

// Outcome is the result of a command.
type Outcome struct {
	Rejection *Rejection
	Answer    Answer
	Effects   []Effect
	Events    []Encoded
	Change    Change
	Timers    []Timer
}

// Connection is a client that the host holds for an entity.
type Connection struct {
	ID, Method string
	Attachment []byte
}

// Names in the metadata of commands and calls, and the methods of orders.
const (
	ClaimPrefix    = "stead-claim-"
	SettingPrefix  = "stead-setting-"
	ConnectionID   = "stead-connection"
	IdempotencyKey = "stead-idempotency-key"
	PlannedMs      = "stead-planned-ms"
	StreamTurn     = "stead-stream-turn"
	TimeoutMs      = "stead-timeout-ms"
	TimerName      = "stead-timer"
	HostService    = "stead.Host"
	ExpireOrder    = "stead.Expire"
	EraseOrder     = "stead.Erase"
)

// Host has the imports of a module. The linker drops those that a module never calls.
type Host interface {
	Warn(text string)
	// Stragglers lets the call's goroutines end, and returns the stacks of all if some do not.
	Stragglers() string
	AddHeader(name, value string) error
	AddTrailer(name, value string) error
	Together(call Target)
	Connections() Connections
	Data() Data

	Secret(name string) (string, error)
	Invoke(ctx context.Context, call Target) ([]byte, error)
	// Receive MUST return io.EOF at the end of the request.
	Receive(ctx context.Context) ([]byte, error)
	Respond(ctx context.Context, answer Answer, effects []Effect) error
	// Announce gives the host a copy of an effect, because no code runs after a call has exceeded a limit.
	Announce(effect Effect)
	WhenGone(notify func(error))
	// Retire asks the host to discard this instance after the call.
	Retire()
}

// Connections is the interface of that name.
type Connections interface {
	ListOpen() []Connection
	Find(id string) (Connection, bool)
	Send(id string, payload []byte)
	Broadcast(method string, payload []byte, except []string)
	Attach(id string, attachment []byte)
	Close(id string, code Code, reason string)
}

// Place is the name of a replicated field, and the keys that lead to a value in it.
type Place = []string

// ClockKind is the case of the variant `clock`.
type ClockKind uint32

// The clocks of registers.
const (
	ByTime ClockKind = iota
	ByReverseTime
	ByCustom
	ByCustomOrNext
)

// Data is the interface of that name. Its strings are bytes. A change beyond a limit MUST call Abort.
type Data interface {
	Counter(at Place) int64
	CounterAdd(at Place, n int64) int64
	Flag(at Place) bool
	FlagEnable(at Place)
	Register(at Place) (string, bool)
	RegisterSet(at Place, value string, clock ClockKind, custom int64) bool
	SetSize(at Place) int
	SetContains(at Place, element string) bool
	SetElements(at Place, after *string) []string
	SetInsert(at Place, element string) bool
	SetAdd(at Place, element string) bool
	SetRemove(at Place, element string) bool
	SetClear(at Place)
	MapSize(at Place) int
	MapContains(at Place, key string) bool
	MapKeys(at Place, after *string) []string
	MapRemove(at Place, key string) bool
	MapClear(at Place)
	Votes(at Place) (votesFor, voters int, mine bool)
	Vote(at Place, vote bool)
}
