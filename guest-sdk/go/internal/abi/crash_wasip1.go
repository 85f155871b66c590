package abi

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

const (
	// The host keeps the last 16 KiB of a call's output, and the reason comes first.
	reportBytesMax = 8 << 10
	stacksBytesMax = 64 << 10
	warningsMax    = 256
	// Goroutines get so many turns to end after their handler.
	yieldsMax = 100
)

var warned = map[string]bool{}

//go:wasmimport stead:function/output@0.1.0 print-error
func printError(text string)

func report(text string) { printError(readable(text[:min(len(text), reportBytesMax)]) + "\n") }

func crash(reason string) {
	report(reason)
	os.Exit(2)
}

func reportPanic() {
	if value := recover(); value != nil {
		crash(strings.TrimSpace(fmt.Sprintf("panic: %.4000v\n%s", fmt.Sprint(value), stacks(false))))
	}
}

// Warn prints a warning, once in an instance.
func (host) Warn(text string) {
	if warned[text] {
		return
	}
	if len(warned) < warningsMax {
		warned[text] = true
	}
	report("warning: " + text)
}

func (host) Stragglers() string {
	for range yieldsMax {
		if runtime.NumGoroutine() <= goroutinesBefore {
			return ""
		}
		runtime.Gosched()
	}
	return "goroutines:\n" + stacks(true)
}

// stacks lists the frames of this goroutine or of all, without those of the SDK and the runtime.
func stacks(all bool) string {
	buffer := make([]byte, stacksBytesMax)
	var shown []string
	for _, goroutine := range strings.Split(string(buffer[:runtime.Stack(buffer, all)]), "\n\n") {
		lines := strings.Split(goroutine, "\n")
		frames := ""
		for index := 2; index < len(lines); index++ {
			place, isPlace := strings.CutPrefix(lines[index], "\t")
			if name := functionName(lines[index-1]); isPlace && !isPlumbing(name) {
				place, _, _ = strings.Cut(place, " +0x")
				frames += "    at " + name + " (" + place + ")\n"
			}
		}
		if frames != "" {
			shown = append(shown, frames)
		}
	}
	return strings.Join(shown, "  and\n")
}

func functionName(line string) string {
	if creator, is := strings.CutPrefix(line, "created by "); is {
		name, _, _ := strings.Cut(creator, " ")
		return name
	}
	return line[:max(0, strings.LastIndexByte(line, '('))]
}

func isPlumbing(function string) bool {
	for _, prefix := range []string{"stead.", "stead/", "stead:", "runtime.", "internal/", "os."} {
		if strings.HasPrefix(function, prefix) {
			return true
		}
	}
	return function == "panic"
}
