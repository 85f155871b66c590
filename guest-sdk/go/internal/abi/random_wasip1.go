package abi

// draws counts the requests for random bytes. After Go's start, only crypto/rand makes them.
//
//go:wasmimport wasi_snapshot_preview1 stead_draws
func draws() uint32

// Outside commands, the host gives the same bytes at each replay, so they are no secret.
func warnOfDraws(before uint32, place string) {
	if draws() != before {
		host{}.Warn("crypto/rand is predictable in " + place + "; make keys and tokens in a handler")
	}
}
