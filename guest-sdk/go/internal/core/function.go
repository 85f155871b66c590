package core

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"stead/internal/schema"
)

// Kind is a kind of function, as the contract names it.
type Kind string

// The kinds that Go has.
const (
	EventSourced Kind = "event-sourced"
	Value        Kind = "value"
	Replicated   Kind = "replicated"
	Action       Kind = "action"
	View         Kind = "view"
)

// Function is the declaration of a service's code.
type Function struct {
	Site             Site
	Kind             Kind
	Service, Journal string
	Settings         []Entry
	SnapshotEvery    uint32
	PassivateAfterMs uint32
	IsHTTP           bool

	// Self is the pointer type that handlers receive, and Context the type of their context.
	Self, Context reflect.Type
	New           func() any
	Handlers      map[string]*Handler
	Events        map[string]*Event
	// Stored is a nil pointer of the type of a snapshot, a value's state or a row.
	Stored   proto.Message
	Snapshot func(self any) proto.Message
	Restore  func(self any, state proto.Message) error
	// Fields describes the data of a replicated entity to the host, and Bind makes its struct for a turn.
	Fields []string
	Bind   func(*Turn) any

	faults []error
	// The APPEND fields of a view, which are looked up at the first update.
	appended     []protoreflect.FieldNumber
	appendedOnce sync.Once
}

// Handler is the code of a method.
type Handler struct {
	schema.Signature
	Site Site
	Name string
	Run  func(self any, turn *Turn) (proto.Message, error)
}

func (h *Handler) fault(text string) string {
	return fmt.Sprintf("%v: the handler of %s %s", h.Site, h.Name, text)
}

// Site is a place in the user's source. It is looked up only for a message.
type Site uintptr

// CallSite returns the place that has called the calling function, or that lies so many further frames up.
func CallSite(skip int) Site {
	var counters [1]uintptr
	runtime.Callers(3+skip, counters[:])
	return Site(counters[0])
}

func (s Site) String() string {
	frame, _ := runtime.CallersFrames([]uintptr{uintptr(s)}).Next()
	return frame.File + ":" + strconv.Itoa(frame.Line)
}

// NewFunction begins a declaration, and adds it to the module.
func NewFunction(site Site, kind Kind, service, journal string) *Function {
	function := &Function{
		Site:     site,
		Kind:     kind,
		Service:  service,
		Journal:  journal,
		New:      func() any { return nil },
		Handlers: map[string]*Handler{},
		Events:   map[string]*Event{},
	}
	module.Lock()
	defer module.Unlock()
	module.functions = append(module.functions, function)
	return function
}

// Fail notes a mistake in the declaration. The build and the test kit report all of them together.
func (f *Function) Fail(site Site, format string, values ...any) {
	f.faults = append(f.faults, faultAt(site, format, values...))
}

// Allows reports whether an option is for this kind of function, and notes a mistake if not.
func (f *Function) Allows(site Site, option string, kinds ...Kind) bool {
	if !slices.Contains(kinds, f.Kind) {
		f.Fail(site, "%s is for the kinds %q, but the kind of %s is %q", option, kinds, f.Service, f.Kind)
		return false
	}
	return true
}

// Set adds or replaces a setting.
func (f *Function) Set(name, value string) {
	f.Settings = slices.DeleteFunc(f.Settings, func(setting Entry) bool { return setting.Name == name })
	f.Settings = append(f.Settings, Entry{name, value})
}

func (f *Function) has(name string) bool {
	return slices.ContainsFunc(f.Settings, func(setting Entry) bool { return setting.Name == name })
}

func faultAt(site Site, format string, values ...any) error {
	return fmt.Errorf("%v: %s", site, fmt.Sprintf(format, values...))
}

// Declared is embedded in stead.Function, which so has no public fields or methods.
type Declared struct{ function *Function }

func (d *Declared) slot() **Function { return &d.function }

// Declaration returns the place where a stead.Function keeps its declaration.
func Declaration(public interface{ slot() **Function }) **Function { return public.slot() }
