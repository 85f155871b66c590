package abi

import "stead/internal/core"

//go:wasmimport wasi_snapshot_preview1 stead_show_event_time
func showEventTime(ms int64)

func init() { core.ShowEventTime = func(ms int64) { showEventTime(ms) } }
