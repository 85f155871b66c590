package abi

import (
	randv1 "math/rand"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	_ "unsafe" // for go:linkname
)

// Go seeds math/rand once, when an instance starts. The host's random numbers mean nothing then, so each instance
// would draw the same ones. Neither package lets a library replace its source, hence the linknames, which need the
// linker's flag -checklinkname=0.

//go:linkname globalRand math/rand/v2.globalRand
var globalRand *rand.Rand

//go:linkname globalRandV1 math/rand.globalRandGenerator
var globalRandV1 atomic.Pointer[randv1.Rand]

var random callSource

func init() {
	if globalRand == nil {
		crash("this version of Go has changed math/rand; update Stead's SDK, or use an older Go")
	}
	globalRand = rand.New(&random)
	globalRandV1.Store(randv1.New(&random))
}

// callSource takes a new seed from the host at its first use in each call.
type callSource struct {
	isSeeded  bool
	generator rand.ChaCha8
}

func (s *callSource) Uint64() uint64 {
	// No other goroutine may see the generator half changed.
	procPin()
	defer procUnpin()
	if !s.isSeeded {
		var seed [32]byte
		if err := syscall.RandomGet(seed[:]); err != nil {
			crash("the host has no random numbers: " + err.Error())
		}
		s.generator.Seed(seed)
		s.isSeeded = true
	}
	return s.generator.Uint64()
}

func (s *callSource) Int63() int64 { return int64(s.Uint64() >> 1) }

// Seed does nothing, like rand.Seed since Go 1.24.
func (s *callSource) Seed(int64) {}
