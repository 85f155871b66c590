package abi

import (
	"errors"

	"stead/internal/core"
)

// host implements core.Host by the module's imports.
type host struct{}

// textOrError calls an import that returns result<string, string> or result<_, string>.
func textOrError(call func(result uint32)) (string, error) {
	enter()
	defer leave()
	result := newResult()
	call(result.address())
	if result[0] != 0 {
		return "", errors.New(result[1:].text())
	}
	return result[1:].text(), nil
}

func (host) AddHeader(name, value string) error {
	_, err := textOrError(func(result uint32) { hostHeader(readable(name), readable(value), result) })
	return err
}

func (host) AddTrailer(name, value string) error {
	_, err := textOrError(func(result uint32) { hostTrailer(readable(name), readable(value), result) })
	return err
}

func (host) Secret(name string) (string, error) {
	return textOrError(func(result uint32) { hostSecret(name, result) })
}

func (host) Together(call core.Target) {
	enter()
	defer leave()
	metadata, entries := listOf(call.Metadata, words.withEntry)
	hostTogether(call.Service, call.Method, asString(call.Payload), metadata, entries)
}

func (host) Connections() core.Connections { return connections{} }

type connections struct{}

func (w words) connection() core.Connection {
	return core.Connection{ID: w.text(), Method: w[2:].text(), Attachment: w[4:].bytes()}
}

func (connections) ListOpen() []core.Connection {
	enter()
	defer leave()
	result := newResult()
	hostListOpen(result.address())
	return readList(result, 6, words.connection)
}

func (connections) Find(id string) (core.Connection, bool) {
	enter()
	defer leave()
	result := newResult()
	hostFind(readable(id), result.address())
	return result[1:].connection(), result[0] != 0
}

func (connections) Broadcast(method string, payload []byte, except []string) {
	enter()
	defer leave()
	list, length := listOf(except, words.withText)
	hostBroadcast(method, asString(payload), list, length)
}

func (connections) Send(id string, payload []byte) { hostSend(id, asString(payload)) }

func (connections) Attach(id string, attachment []byte) { hostAttach(id, asString(attachment)) }

func (connections) Close(id string, code core.Code, reason string) {
	hostClose(id, uint32(code), readable(reason))
}

//go:wasmimport stead:function/response@0.1.0 header
func hostHeader(name, value string, result uint32)

//go:wasmimport stead:function/response@0.1.0 trailer
func hostTrailer(name, value string, result uint32)

//go:wasmimport stead:function/secrets@0.1.0 get
func hostSecret(name string, result uint32)

//go:wasmimport stead:function/atomic@0.1.0 together
func hostTogether(service, method, payload string, metadata, entries uint32)

//go:wasmimport stead:function/connections@0.1.0 list-open
func hostListOpen(result uint32)

//go:wasmimport stead:function/connections@0.1.0 find
func hostFind(id string, result uint32)

//go:wasmimport stead:function/connections@0.1.0 send
func hostSend(id, payload string)

//go:wasmimport stead:function/connections@0.1.0 broadcast
func hostBroadcast(method, payload string, except, count uint32)

//go:wasmimport stead:function/connections@0.1.0 attach
func hostAttach(id, attachment string)

//go:wasmimport stead:function/connections@0.1.0 close
func hostClose(id string, code uint32, reason string)
