// Package schema looks up services and options in a serialized google.protobuf.FileDescriptorSet.
package schema

import (
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"stead/internal/wire"
)

// Field numbers of descriptor.proto, stead/options.proto and cloudstate/entity_key.proto.
const (
	setFiles              = 1
	anyName               = 1
	filePackage           = 2
	fileMessages          = 4
	fileServices          = 6
	serviceMethods        = 2
	methodInput           = 2
	methodOutput          = 3
	methodOptions         = 4
	methodStreamsIn       = 5
	methodStreamsOut      = 6
	messageFields         = 2
	messageNested         = 3
	fieldNumber           = 3
	fieldOptions          = 8
	optionEntityKey       = 50800
	optionCloudstateKey   = 1080
	optionLegacyKey       = 50002
	optionStreamedCommand = 50810
	optionChildTable      = 50832
	childTableAppend      = 2
)

// Signature has the full names of a method's message types.
type Signature struct {
	In, Out               string
	StreamsIn, StreamsOut bool
}

// Method is an rpc of a service.
type Method struct {
	Signature
	Name              string
	IsStreamedCommand bool
}

// Services returns the methods of all services, by the services' full names.
func Services(set string) map[string][]Method {
	services := map[string][]Method{}
	for _, file := range wire.Message(set).All(setFiles) {
		for _, service := range file.All(fileServices) {
			var methods []Method
			for _, method := range service.All(serviceMethods) {
				methods = append(methods, readMethod(method))
			}
			services[fullName(string(file.Get(filePackage)), service)] = methods
		}
	}
	return services
}

// AppendedFields returns the fields of a message type that have (stead.child_table) = APPEND.
func AppendedFields(set, typeName string) []protowire.Number {
	return fieldsWith(set, typeName, func(options wire.Message) bool {
		return options.Number(optionChildTable) == childTableAppend
	})
}

// KeyFields returns the fields of a message type that are marked as its entity key.
func KeyFields(set, typeName string) []protowire.Number {
	return fieldsWith(set, typeName, func(options wire.Message) bool {
		return options.Number(optionEntityKey) != 0 ||
			options.Number(optionCloudstateKey) != 0 || options.Number(optionLegacyKey) != 0
	})
}

func fieldsWith(set, typeName string, matches func(options wire.Message) bool) []protowire.Number {
	var numbers []protowire.Number
	for _, file := range wire.Message(set).All(setFiles) {
		message := findMessage(string(file.Get(filePackage)), file.All(fileMessages), typeName)
		for _, field := range message.All(messageFields) {
			if matches(field.Get(fieldOptions)) {
				numbers = append(numbers, protowire.Number(field.Number(fieldNumber)))
			}
		}
	}
	return numbers
}

func readMethod(method wire.Message) Method {
	return Method{
		Name:              string(method.Get(anyName)),
		IsStreamedCommand: method.Get(methodOptions).Number(optionStreamedCommand) != 0,
		Signature: Signature{
			In:         strings.TrimPrefix(string(method.Get(methodInput)), "."),
			Out:        strings.TrimPrefix(string(method.Get(methodOutput)), "."),
			StreamsIn:  method.Number(methodStreamsIn) != 0,
			StreamsOut: method.Number(methodStreamsOut) != 0,
		},
	}
}

func findMessage(scope string, messages []wire.Message, typeName string) wire.Message {
	for _, message := range messages {
		name := fullName(scope, message)
		if name == typeName {
			return message
		}
		if strings.HasPrefix(typeName, name+".") {
			return findMessage(name, message.All(messageNested), typeName)
		}
	}
	return nil
}

func fullName(scope string, declaration wire.Message) string {
	return strings.TrimPrefix(scope+"."+string(declaration.Get(anyName)), ".")
}
