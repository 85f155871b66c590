package stead_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"stead"
	"stead/internal/core"
	"stead/internal/wire"
)

// The tests use well-known types, so they need no generated code.
type (
	Text   = wrapperspb.StringValue
	Number = wrapperspb.Int64Value
	Old    = wrapperspb.BoolValue
)

var (
	text   = wrapperspb.String
	number = wrapperspb.Int64
	do     = stead.NewMethod[*Text, *Text]("test.Unary/Do")
	join   = stead.NewMethod[*Text, *Text]("test.Both/Do")
)

// Each service has one method, Do, which takes and returns a Text. The field of a FieldMask is an APPEND field.
// That of a Text is its entity key.
func init() {
	service := func(name string, streamsIn, streamsOut bool) *descriptorpb.ServiceDescriptorProto {
		kind := ".google.protobuf.StringValue"
		return &descriptorpb.ServiceDescriptorProto{Name: &name, Method: []*descriptorpb.MethodDescriptorProto{{
			Name: proto.String("Do"), InputType: &kind, OutputType: &kind,
			ClientStreaming: &streamsIn, ServerStreaming: &streamsOut,
		}}}
	}
	services := &descriptorpb.FileDescriptorProto{Package: proto.String("test")}
	services.Service = append(services.Service,
		service("Unary", false, false), service("In", true, false), service("Out", false, true), service("Both", true, true))

	paths := &descriptorpb.FieldDescriptorProto{Number: proto.Int32(1), Options: &descriptorpb.FieldOptions{}}
	paths.Options.ProtoReflect().SetUnknown([]byte(wire.Message{}.WithNumber(50832, 2)))
	mask := &descriptorpb.DescriptorProto{Name: proto.String("FieldMask"), Field: []*descriptorpb.FieldDescriptorProto{paths}}
	rows := &descriptorpb.FileDescriptorProto{Package: proto.String("google.protobuf")}
	key := &descriptorpb.FieldDescriptorProto{Number: proto.Int32(1), Options: &descriptorpb.FieldOptions{}}
	key.Options.ProtoReflect().SetUnknown([]byte(wire.Message{}.WithNumber(50800, 1)))
	keyed := &descriptorpb.DescriptorProto{Name: proto.String("StringValue"), Field: []*descriptorpb.FieldDescriptorProto{key}}
	rows.MessageType = append(rows.MessageType, mask, keyed)

	set := &descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{services, rows}}
	stead.SetDescriptors(string(core.Marshal(set)))
}

// recorder collects the failures that the kit reports.
type recorder struct {
	testing.TB
	log      strings.Builder
	cleanups []func()
}

func (r *recorder) Failed() bool                        { return r.log.Len() > 0 }
func (r *recorder) Cleanup(run func())                  { r.cleanups = append(r.cleanups, run) }
func (r *recorder) Error(values ...any)                 { fmt.Fprintln(&r.log, values...) }
func (r *recorder) Errorf(format string, values ...any) { r.Error(fmt.Sprintf(format, values...)) }
func (r *recorder) Fatalf(format string, values ...any) { r.Fatal(fmt.Sprintf(format, values...)) }

func (r *recorder) Fatal(values ...any) {
	r.Error(values...)
	runtime.Goexit()
}

// fails asserts that a test fails with this text, and returns all its failures.
func fails(t *testing.T, want string, test func(testing.TB)) string {
	t.Helper()
	inner := &recorder{TB: t}
	done := make(chan struct{})
	go func() {
		defer close(done)
		test(inner)
		for _, cleanup := range inner.cleanups {
			cleanup()
		}
	}()
	<-done
	if !strings.Contains(inner.log.String(), want) {
		t.Errorf("want a failure with %q, got %q", want, inner.log.String())
	}
	return inner.log.String()
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
