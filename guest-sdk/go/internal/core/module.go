package core

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"stead/internal/schema"
	"stead/internal/wire"
)

// The field of the descriptor set that lists events and replicated fields.
const storedTypesField = 50800

// Descriptors is the module's serialized FileDescriptorSet.
var Descriptors string

var module struct {
	sync.Mutex
	functions  []*Function
	references map[Reference]Site
}

// Reference is a method that the code means to call, with the types that it expects.
type Reference struct{ Service, Method, In, Out string }

// Refer notes a reference, which Check compares with the descriptors.
func Refer(site Site, reference Reference) {
	module.Lock()
	defer module.Unlock()
	if module.references == nil {
		module.references = map[Reference]Site{}
	}
	module.references[reference] = site
}

// Find returns the function of a service that Describe has named.
func Find(service string) *Function {
	for _, function := range module.functions {
		if function.Service == service {
			return function
		}
	}
	panic("the module has no function for " + service)
}

// Describe returns the module's functions and descriptors, or all mistakes in its declarations.
func Describe() ([]*Function, []byte, error) {
	if len(module.functions) == 0 {
		return nil, nil, errors.New("the module has no functions; declare them in package-level variables or in " +
			"init, because main never runs")
	}
	if err := Check(module.functions...); err != nil {
		return nil, nil, err
	}
	var types []byte
	for _, function := range module.functions {
		for _, line := range function.storedTypes() {
			types = append(types, function.Service+" "+line+"\n"...)
		}
	}
	return module.functions, wire.Message(Descriptors).With(storedTypesField, types), nil
}

// Check compares functions, and all references, with the descriptors.
func Check(functions ...*Function) error {
	services := schema.Services(Descriptors)
	var faults []error
	declared := map[string]Site{}
	for _, function := range functions {
		if first, isTaken := declared[function.Service]; isTaken {
			faults = append(faults, faultAt(function.Site, "%s is declared already, at %v", function.Service, first))
		}
		declared[function.Service] = function.Site
		faults = append(faults, function.faults...)
		faults = append(faults, function.checkHandlers(services), function.checkEvents(), function.checkTrimming())
	}
	module.Lock()
	defer module.Unlock()
	for reference, site := range module.references {
		faults = append(faults, reference.check(site, services))
	}
	return errors.Join(faults...)
}

func (f *Function) storedTypes() []string {
	switch f.Kind {
	case Value:
		return []string{NameOf(f.Stored)}
	case Replicated:
		return f.Fields
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(f.Events)) {
		words := []string{name}
		if f.Events[name].Become != nil {
			words = append(append(words, "->"), f.presentTypes(name)...)
		}
		lines = append(lines, strings.Join(words, " "))
	}
	return lines
}

func (f *Function) checkTrimming() error {
	if f.has("keep-events") && f.has("keep-for-ms") {
		return faultAt(f.Site, "%s has both KeepEvents and KeepFor; choose one", f.Service)
	}
	if (f.has("keep-events") || f.has("keep-for-ms")) && f.Snapshot == nil {
		return faultAt(f.Site, "%s needs stead.Snapshots, because a snapshot replaces its trimmed events", f.Service)
	}
	return nil
}

func (f *Function) checkHandlers(services map[string][]schema.Method) error {
	if f.IsHTTP {
		return nil
	}
	methods, isKnown := services[f.Service]
	if !isKnown {
		return unknownService(f.Site, f.Service, services)
	}
	var faults []error
	for _, method := range methods {
		faults = append(faults, f.checkHandler(method))
	}
	for _, name := range slices.Sorted(maps.Keys(f.Handlers)) {
		_, err := findMethod(f.Handlers[name].Site, f.Service, name, methods)
		faults = append(faults, err)
	}
	return errors.Join(faults...)
}

func (f *Function) checkHandler(method schema.Method) error {
	name := f.Service + "/" + method.Name
	handler := f.Handlers[method.Name]
	if f.Kind == Replicated && method.IsStreamedCommand {
		method.StreamsOut = false
	}
	option := f.optionFor(method.Signature)
	switch {
	case handler == nil && option == "":
		return nil
	case handler == nil:
		return faultAt(f.Site, "%s has no handler; add stead.%s(%q, ..)", name, option, method.Name)
	case option == "":
		cure := "move the rpc to an action"
		if f.Kind == Replicated {
			cure = "add `option (stead.streamed_command) = true` to the rpc"
		}
		return faultAt(handler.Site, "the handler of %s is never called, because the host answers a live method by "+
			"a unary one; remove the handler, or %s", name, cure)
	case option != f.optionFor(handler.Signature):
		return faultAt(handler.Site, "the handler of %s does not stream as its rpc does; use stead.%s", name, option)
	}
	return checkTypes(handler.Site, name, method, handler.In, handler.Out)
}

// optionFor names the option that declares a handler. It is empty if the host answers the method itself.
func (f *Function) optionFor(method schema.Signature) string {
	streamsBoth := method.StreamsIn && method.StreamsOut
	switch {
	case f.Kind == View:
		return ""
	case f.Kind == Action && streamsBoth:
		return "BidiStream"
	case f.Kind == Action && method.StreamsIn:
		return "ClientStream"
	case f.Kind == Action && method.StreamsOut:
		return "ServerStream"
	case f.Kind != Replicated && streamsBoth:
		return "Connection"
	case method.StreamsOut:
		return ""
	}
	return "Handle"
}

func (r Reference) check(site Site, services map[string][]schema.Method) error {
	methods, isKnown := services[r.Service]
	if !isKnown {
		return unknownService(site, r.Service, services)
	}
	method, err := findMethod(site, r.Service, r.Method, methods)
	if err != nil {
		return err
	}
	return checkTypes(site, r.Service+"/"+r.Method, method, r.In, r.Out)
}

func checkTypes(site Site, name string, method schema.Method, in, out string) error {
	if in == method.In && out == method.Out {
		return nil
	}
	return faultAt(site, "%s takes %s and returns %s, but the code has %s and %s", name, method.In, method.Out, in, out)
}

func findMethod(site Site, service, name string, methods []schema.Method) (schema.Method, error) {
	var names []string
	for _, method := range methods {
		if method.Name == name {
			return method, nil
		}
		names = append(names, method.Name)
	}
	return schema.Method{}, faultAt(site, "%s has no rpc %q; it has %s", service, name, strings.Join(names, ", "))
}

func unknownService(site Site, service string, services map[string][]schema.Method) error {
	known := slices.Sorted(maps.Keys(services))
	return faultAt(site, "no .proto file has the service %q; use one of %q, or run `stead generate`", service, known)
}
