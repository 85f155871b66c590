package core

import "encoding/binary"

// The host puts a message of this type behind a list of events.
const eventTimesType = "stead.EventTimes"

const noEvent = -1

// ShowEventTime has time.Now show so many milliseconds since 1970, until it gets a negative number. Only a module can
// set that clock, so in a test it does nothing.
var ShowEventTime = func(int64) {}

// eachAtItsTime visits events while the clock shows their stored times.
func eachAtItsTime(events []Encoded, visit func(Encoded) error) error {
	var times []byte
	if last := len(events) - 1; last >= 0 && events[last].Type == eventTimesType {
		times = events[last].Data
		events = events[:last]
	}
	defer ShowEventTime(noEvent)
	for index, stored := range events {
		if times != nil {
			ShowEventTime(int64(binary.LittleEndian.Uint64(times[8*index:])))
		}
		if err := visit(stored); err != nil {
			return err
		}
	}
	return nil
}
