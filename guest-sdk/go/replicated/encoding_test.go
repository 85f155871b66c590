package replicated

import (
	"math"
	"reflect"
	"testing"

	"google.golang.org/protobuf/types/known/structpb"
)

func roundTrip[T any](t *testing.T, value T, want string) {
	t.Helper()
	if got := encode(value, canonical); got != want {
		t.Errorf("%v is encoded as %q, want %q", value, got, want)
	}
	if got := decode[T](want); !reflect.DeepEqual(got, value) {
		t.Errorf("%q is decoded as %v, want %v", want, got, value)
	}
}

func TestScalarsHaveTheEncodingOfTheOtherSDKs(t *testing.T) {
	type name string
	roundTrip(t, name("ada"), "ada")
	roundTrip(t, []byte{0xff}, "\xff")
	roundTrip(t, true, "\x08\x01")
	roundTrip(t, 0, "")
	roundTrip(t, uint32(128), "\x08\x80\x01")
	roundTrip(t, int32(-1), "\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01")
	roundTrip(t, float32(2), "\x0d\x00\x00\x00\x40")
	roundTrip(t, math.Copysign(0, -1), "")
}

func TestTheEntriesOfAMapAreSortedAndLackTheirDefaults(t *testing.T) {
	message := &structpb.Struct{Fields: map[string]*structpb.Value{"a": {}, "": structpb.NewBoolValue(false)}}
	if got := encode(message, canonical); got != "\x0a\x04\x12\x02\x20\x00"+"\x0a\x03\x0a\x01a" {
		t.Errorf("got %q", got)
	}
}
