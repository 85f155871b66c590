package abi

import "fmt"

// The host empties an instance's output before each call, so it shows that of init only after a crash there. The
// adapter (cmd/builder/wasi.wat) keeps a copy in this place, and the first command or update of a view prints it.
const (
	initOutputAddress  = 5 << 10
	initOutputBytesMax = 7 << 10
)

var (
	hasInitEnded    bool
	initOutputBytes uint32
)

// stopCopying returns the number of bytes that init has printed.
//
//go:wasmimport wasi_snapshot_preview1 stead_end_init
func stopCopying() uint32

//go:wasmimport stead:function/output@0.1.0 print
func printText(text string)

func endInit() {
	if !hasInitEnded {
		hasInitEnded = true
		initOutputBytes = stopCopying()
	}
}

// It is no error text, which would become the reason of a crash in this call.
func showInitOutput() {
	if initOutputBytes == 0 {
		return
	}
	kept := min(initOutputBytes, initOutputBytesMax)
	text := string(sliceAt[byte](initOutputAddress, kept))
	if text[kept-1] != '\n' {
		text += "\n"
	}
	if kept < initOutputBytes {
		text += fmt.Sprintf("[%d more bytes from init were left out]\n", initOutputBytes-kept)
	}
	initOutputBytes = 0
	printText(readable(text))
}
