package replicated

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"stead/internal/core"
	"stead/internal/wire"
)

// As in all SDKs, strings and bytes are stored as they are, and a number or a bool is field 1 of a message.
var wrappers = map[reflect.Kind]proto.Message{
	reflect.Bool:    (*wrapperspb.BoolValue)(nil),
	reflect.Int:     (*wrapperspb.Int64Value)(nil),
	reflect.Int32:   (*wrapperspb.Int32Value)(nil),
	reflect.Int64:   (*wrapperspb.Int64Value)(nil),
	reflect.Uint:    (*wrapperspb.UInt64Value)(nil),
	reflect.Uint32:  (*wrapperspb.UInt32Value)(nil),
	reflect.Uint64:  (*wrapperspb.UInt64Value)(nil),
	reflect.Float32: (*wrapperspb.FloatValue)(nil),
	reflect.Float64: (*wrapperspb.DoubleValue)(nil),
}

func holding[T any](kind string, values reflect.Type) (string, reflect.Type, error) {
	var none T
	element := reflect.TypeFor[T]()
	message, isMessage := any(none).(proto.Message)
	switch wrapper := wrappers[element.Kind()]; {
	case isMessage:
		return kind + " " + core.NameOf(message), values, nil
	case wrapper != nil:
		return kind + " " + wrapper.ProtoReflect().Descriptor().Fields().Get(0).Kind().String(), values, nil
	case element.Kind() == reflect.String:
		return kind + " string", values, nil
	case element == reflect.TypeFor[[]byte]():
		return kind + " bytes", values, nil
	}
	return "", nil, fmt.Errorf("cannot hold a %v; use a string, []byte, a bool, a number or a message", element)
}

func encode(value any, marshal func(proto.Message) []byte) string {
	switch value := value.(type) {
	case proto.Message:
		return string(marshal(value))
	case []byte:
		return string(value)
	}
	plain := reflect.ValueOf(value)
	if plain.Kind() == reflect.String {
		if !utf8.ValidString(plain.String()) {
			panic("a replicated string must be UTF-8; use []byte for other data")
		}
		return plain.String()
	}
	wrapper := wrappers[plain.Kind()].ProtoReflect().New().Interface()
	wrapped(wrapper).Set(plain.Convert(wrapped(wrapper).Type()))
	return string(marshal(wrapper))
}

func decode[T any](encoded string) (value T) {
	if like, isMessage := any(value).(proto.Message); isMessage {
		return decodeMessage(like, encoded).(T)
	}
	kind := reflect.TypeFor[T]()
	plain := reflect.ValueOf(encoded)
	if like := wrappers[kind.Kind()]; like != nil {
		plain = wrapped(decodeMessage(like, encoded))
	}
	return plain.Convert(kind).Interface().(T)
}

func wrapped(wrapper proto.Message) reflect.Value {
	return reflect.ValueOf(wrapper).Elem().FieldByName("Value")
}

func decodeMessage(like proto.Message, encoded string) proto.Message {
	message, err := core.Decode(like, []byte(encoded))
	if err != nil {
		panic("replicated data are " + err.Error())
	}
	return message
}

// canonical is the encoding of Rust's prost. The host compares keys and elements by their bytes, so all SDKs use it.
func canonical(message proto.Message) []byte {
	values := message.ProtoReflect()
	var fields []protoreflect.FieldDescriptor
	for field := range values.Range {
		fields = append(fields, field)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(rank(a), rank(b)) })
	var out wire.Message
	for _, field := range fields {
		value := values.Get(field)
		switch {
		case field.IsMap():
			for _, entry := range alone(values, field).All(field.Number()) {
				out = out.With(field.Number(), canonicalEntry(entry, field, values))
			}
		case field.Message() != nil && field.IsList():
			for index := range value.List().Len() {
				out = out.With(field.Number(), canonical(value.List().Get(index).Message().Interface()))
			}
		case field.Message() != nil:
			out = out.With(field.Number(), canonical(value.Message().Interface()))
		case field.HasPresence() || !isDefault(alone(values, field), field):
			out = append(out, alone(values, field)...)
		}
	}
	return out
}

// The members of a oneof stand in the place of its lowest one.
func rank(field protoreflect.FieldDescriptor) protoreflect.FieldNumber {
	number := field.Number()
	if oneof := field.ContainingOneof(); oneof != nil {
		for index := range oneof.Fields().Len() {
			number = min(number, oneof.Fields().Get(index).Number())
		}
	}
	return number
}

// alone encodes one field. The entries of a map are sorted, and each has its key and then its value.
func alone(values protoreflect.Message, field protoreflect.FieldDescriptor) wire.Message {
	only := values.New()
	only.Set(field, values.Get(field))
	return core.Marshal(only.Interface())
}

func canonicalEntry(entry wire.Message, field protoreflect.FieldDescriptor, parent protoreflect.Message) (out []byte) {
	_, _, keySize := protowire.ConsumeField(entry)
	if key := entry[:keySize]; !isDefault(key, field.MapKey()) {
		out = append(out, key...)
	}
	value := entry[keySize:]
	if field.MapValue().Message() != nil {
		like := parent.NewField(field).Map().NewValue().Message().Interface()
		value = wire.Message{}.With(2, canonical(decodeMessage(like, string(value.Get(2)))))
	}
	if !isDefault(value, field.MapValue()) {
		out = append(out, value...)
	}
	return out
}

// isDefault reports whether an encoded field is zero or empty. As in prost, -0.0 counts as zero.
func isDefault(encoded []byte, field protoreflect.FieldDescriptor) bool {
	_, _, tagSize := protowire.ConsumeTag(encoded)
	value := string(encoded[tagSize:])
	if field.Kind() == protoreflect.FloatKind || field.Kind() == protoreflect.DoubleKind {
		value = strings.TrimSuffix(value, "\x80")
	}
	return !field.IsList() && strings.Trim(value, "\x00") == ""
}
