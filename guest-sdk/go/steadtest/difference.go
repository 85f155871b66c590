package steadtest

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A reading of the clock may have been cut to whole seconds.
var testsBegan = time.Now().Truncate(time.Second)

// firstDifference returns the path of a field in which two pictures differ.
//
// On a host, time.Now shows the time of the event. A test cannot set that clock, so two readings of it count as equal.
func firstDifference(one, other map[string]string) (path string, differs bool) {
	for _, path := range append(slices.Sorted(maps.Keys(one)), slices.Sorted(maps.Keys(other))...) {
		if one[path] != other[path] && !(isFromClock(one, path) && isFromClock(other, path)) {
			return path, true
		}
	}
	return "", false
}

// isFromClock recognises a time.Time, a Timestamp, a text in RFC 3339 and a Unix time.
func isFromClock(fields map[string]string, path string) bool {
	if timestamp, isNanos := strings.CutSuffix(path, "Nanos"); isNanos && isFromClock(fields, timestamp+"Seconds") {
		return true
	}
	value := strings.Trim(fields[path], `"`)
	if count, err := strconv.ParseInt(value, 10, 64); err == nil {
		readings := []time.Time{time.Unix(count, 0), time.UnixMilli(count), time.UnixMicro(count), time.Unix(0, count)}
		return slices.ContainsFunc(readings, isDuringTests)
	}
	reading, err := time.Parse(time.RFC3339, value)
	return err == nil && isDuringTests(reading)
}

func isDuringTests(reading time.Time) bool {
	return !reading.Before(testsBegan) && !reading.After(time.Now())
}
