package picture

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestAPictureShowsTheContentOfConcurrentContainers(t *testing.T) {
	var state struct {
		seen, unused sync.Map
		last, none   atomic.Pointer[int]
		queue        chan int
	}
	state.seen.Store("ada", 2)
	state.last.Store(new(int))
	state.queue = make(chan int, 2)
	state.queue <- 7
	want := `last	0
none	null
queue	"a channel of length 1"
seen["ada"]	2
`
	if got := string(Of(&state, FieldBytesMax).Lines()); got != want {
		t.Errorf("got\n%s", got)
	}
}

func TestAPictureShowsValuesAndNoIdentities(t *testing.T) {
	type ring struct{ next *ring }
	state := struct {
		set     map[string]struct{}
		empty   []int
		message any
		ring    *ring
		times   map[int]time.Time
		large   string
		ratio   float64
	}{
		set:     map[string]struct{}{"a\t\xff": {}},
		message: wrapperspb.Int32(7),
		ring:    &ring{},
		times:   map[int]time.Time{1: time.Unix(0, 0)},
		large:   strings.Repeat("x", FieldBytesMax),
		ratio:   math.NaN(),
	}
	state.ring.next = state.ring
	picture := Of(&state, FieldBytesMax)
	want := `large	"too large to compare"
message.Value	7
ratio	"NaN"
ring.next	".."
set["a\u0009\u00ff"]	{}
times[1]	"1970-01-01T00:00:00Z"
`
	if got := string(picture.Lines()); got != want {
		t.Errorf("got\n%s", got)
	}
	if !json.Valid(picture.JSON()) {
		t.Errorf("%s is no JSON", picture.JSON())
	}
}

type scaled struct{ digits, exponent int }

func (s scaled) String() string { return fmt.Sprint(float64(s.digits) * math.Pow10(s.exponent)) }

func TestDecimalsAreComparedByTheirValues(t *testing.T) {
	decimals = append(decimals, typeName{"stead/internal/picture", "scaled"})
	state := struct{ a, b scaled }{scaled{150, 0}, scaled{15, 1}}
	if got := string(Of(&state, FieldBytesMax).JSON()); got != `{"a":"150","b":"150"}` {
		t.Errorf("got %s", got)
	}
}
