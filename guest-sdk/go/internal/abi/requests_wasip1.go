package abi

import "stead/internal/core"

// Open sends an HTTP request without a body. The task's number then names the response's body.
func Open(method, url string, headers []core.Entry) Task {
	return start(func(result uint32) {
		list, length := listOf(headers, words.withEntry)
		hostStartOpen(method, url, list, length, "", false, 0, result)
	})
}

// Upload is Open for a body that follows with Write.
func Upload(method, url string, headers []core.Entry) Task {
	return start(func(result uint32) {
		list, length := listOf(headers, words.withEntry)
		hostStartUpload(method, url, list, length, "", false, 0, result)
	})
}

// Write sends a piece of an upload, or ends it with nil. The task succeeds with io.EOF.
func Write(upload uint32, piece []byte) Task {
	return start(func(result uint32) { hostStartWrite(upload, piece != nil, asString(piece), result) })
}

// Read receives the next piece of a response's body.
func Read(body uint32) Task { return start(func(result uint32) { hostStartRead(body, result) }) }

// Close closes a body, and breaks off its upload.
//
//go:wasmimport stead:function/requests@0.1.0 close
func Close(body uint32)

//go:wasmimport stead:function/requests@0.1.0 start-open
func hostStartOpen(method, url string, headers, count uint32, body string, hasTimeout bool, timeoutMs, result uint32)

//go:wasmimport stead:function/requests@0.1.0 start-read
func hostStartRead(body, result uint32)

//go:wasmimport stead:function/uploads@0.1.0 start-upload
func hostStartUpload(method, url string, headers, count uint32, body string, hasTimeout bool, timeoutMs, result uint32)

//go:wasmimport stead:function/uploads@0.1.0 start-write
func hostStartWrite(upload uint32, hasPiece bool, piece string, result uint32)
