package steadtest

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"stead/internal/picture"
)

func TestOnlyReadingsOfTheClockMayDiffer(t *testing.T) {
	formsOf := func(at time.Time) []any {
		return []any{at, at.UnixMilli(), at.UnixNano(), at.Format(time.RFC3339Nano), timestamppb.New(at)}
	}
	differ := func(one, other any) bool {
		_, differs := firstDifference(picture.Of(&one, fieldBytesMax).Fields(), picture.Of(&other, fieldBytesMax).Fields())
		return differs
	}
	for index, now := range formsOf(time.Now()) {
		if differ(now, formsOf(testsBegan)[index]) {
			t.Errorf("%v differs from an earlier reading", now)
		}
		if !differ(now, formsOf(testsBegan.Add(-time.Hour))[index]) {
			t.Errorf("%v counts as equal to a time before the test", now)
		}
	}
	if !areSameRows(timestamppb.New(testsBegan), timestamppb.Now()) || areSameRows(&timestamppb.Timestamp{}, timestamppb.Now()) {
		t.Error("rows are compared otherwise than states")
	}
}
