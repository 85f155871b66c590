package abi

// predictableIn names the code that has drawn predictable bytes. The warning waits for a command or a view's update,
// because the host drops the output of a replay.
var predictableIn string

// draws counts the requests for random bytes. After Go's start, only crypto/rand makes them.
//
//go:wasmimport wasi_snapshot_preview1 stead_draws
func draws() uint32

// Outside commands, the host gives the same bytes at each replay, so they are no secret.
func noteDraws(before uint32, place string) {
	if draws() != before {
		predictableIn = place
	}
}

func warnOfDraws() {
	if predictableIn != "" {
		host{}.Warn("crypto/rand is predictable in " + predictableIn + "; make keys and tokens in a handler")
	}
}
