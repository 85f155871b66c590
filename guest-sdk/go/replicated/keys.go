package replicated

import (
	"fmt"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"stead/internal/core"
)

// keys finds the bytes under which a set or a map has a value. New keys are canonical, but older SDKs stored the
// entries of maps in any order and with their defaults, oneofs in another place, and -0.0.
type keys[T any] struct {
	core.Location
	contains func(core.Place, string) bool
	list     func(core.Place, *string) []string
}

// find returns the encoding to read and write.
func (k keys[T]) find(value T) string { return k.encodings(value)[0] }

func (k keys[T]) remove(value T, remove func(core.Place, string) bool) (existed bool) {
	for _, encoded := range k.encodings(value) {
		if remove(k.Place, encoded) {
			existed = true
		}
	}
	return existed
}

// encodings returns all that are stored, or else the canonical one.
func (k keys[T]) encodings(value T) []string {
	usual := encode(value, canonical)
	if hasOneEncoding[T]() {
		return []string{usual}
	}
	plain := encode(value, core.Marshal)
	message, isMessage := any(value).(proto.Message)
	// The handler may have changed or removed the message since it was yielded.
	if origin, ok := k.Keys().Partial[value]; ok && encode(decode[T](origin), core.Marshal) == plain && k.contains(k.Place, origin) {
		return []string{origin}
	}
	if len(plain) != len(usual) || isMessage && hasSeveralOrders(message.ProtoReflect()) {
		k.search(usual, plain)
	}
	var stored []string
	for _, encoded := range k.Keys().Unusual[plain] {
		if k.contains(k.Place, encoded) {
			stored = append(stored, encoded)
		}
	}
	// If both -0.0 and 0.0 are stored, they stay two keys, as in the other SDKs.
	if len(stored) == 0 || k.contains(k.Place, usual) && encode(decode[T](usual), core.Marshal) == plain {
		return append([]string{usual}, stored...)
	}
	return stored
}

// search reads the stored keys that have the bytes of an encoding in any order. Decoding all would take too long.
func (k keys[T]) search(encodings ...string) {
	known := k.Keys()
	if known.Unread == nil {
		known.Unread = map[uint64][]string{}
		eachPaged(k.list, k.Place, func(stored string) bool {
			hash := unorderedHash(stored)
			known.Unread[hash] = append(known.Unread[hash], stored)
			return true
		})
	}
	for _, encoded := range encodings {
		hash := unorderedHash(encoded)
		for _, stored := range known.Unread[hash] {
			k.read(stored)
		}
		delete(known.Unread, hash)
	}
}

func (k keys[T]) each(yield func(value T, stored string) bool) {
	eachPaged(k.list, k.Place, func(stored string) bool { return yield(k.read(stored), stored) })
}

// read decodes a key, and remembers it for this turn if it is not canonical.
func (k keys[T]) read(stored string) T {
	value := decode[T](stored)
	if hasOneEncoding[T]() || encode(value, canonical) == stored {
		return value
	}
	if message, ok := any(value).(proto.Message); ok && lacksFieldsOf(message, stored) {
		k.Keys().Partial[value] = stored
		k.Turn.Host.Warn(fmt.Sprintf("the replicated field %s has a %T with unknown fields, so only the message that "+
			"a loop yields finds it; declare those fields", k.Place[0], value))
		return value
	}
	unusual := k.Keys().Unusual
	plain := encode(value, core.Marshal)
	if !slices.Contains(unusual[plain], stored) {
		unusual[plain] = append(unusual[plain], stored)
	}
	k.Turn.Host.Warn(fmt.Sprintf("the replicated field %s has a %T that an older SDK has encoded differently, "+
		"so an equal one may be stored beside it; remove it, and write it again",
		k.Place[0], value))
	return value
}

func lacksFieldsOf(message proto.Message, stored string) bool {
	whole := message.ProtoReflect().New().Interface()
	return proto.Unmarshal([]byte(stored), whole) != nil || !proto.Equal(whole, message)
}

func hasOneEncoding[T any]() bool {
	kind := reflect.TypeFor[T]().Kind()
	return kind != reflect.Pointer && kind != reflect.Float32 && kind != reflect.Float64
}

// hasSeveralOrders reports whether a message has a map with several entries, a oneof that spans another field, or
// fields that are not declared in the order of their numbers. TypeScript stored those as they are declared.
func hasSeveralOrders(message protoreflect.Message) bool {
	fields := message.Descriptor().Fields()
	var last protoreflect.FieldNumber
	for index := range fields.Len() {
		if field := fields.Get(index); message.Has(field) {
			if rank(field) < last {
				return true
			}
			last = rank(field)
		}
	}
	for field, value := range message.Range {
		if field.IsMap() && value.Map().Len() > 1 || slices.ContainsFunc(messagesIn(field, value), hasSeveralOrders) {
			return true
		}
		if field.ContainingOneof() == nil {
			continue
		}
		for other := range message.Range {
			if rank(field) < rank(other) && other.Number() < field.Number() {
				return true
			}
		}
	}
	return false
}

func messagesIn(field protoreflect.FieldDescriptor, value protoreflect.Value) (messages []protoreflect.Message) {
	switch {
	case field.Message() == nil, field.IsMap() && field.MapValue().Message() == nil:
		return nil
	case field.IsMap():
		for _, entry := range value.Map().Range {
			messages = append(messages, entry.Message())
		}
	case field.IsList():
		for index := range value.List().Len() {
			messages = append(messages, value.List().Get(index).Message())
		}
	default:
		messages = append(messages, value.Message())
	}
	return messages
}

// The factors are odd, so the product never becomes zero.
func unorderedHash(encoded string) uint64 {
	hash := uint64(1)
	for index := range len(encoded) {
		hash *= 1_000_003 + 2*uint64(encoded[index])
	}
	return hash
}
