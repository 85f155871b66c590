// Package wire reads and writes the few protobuf messages of the SDK itself. Generated code for them would add to
// every module's size and compile time, and would clash with a project's own copy.
package wire

import "google.golang.org/protobuf/encoding/protowire"

// Message is a message in protobuf's binary encoding. Readers panic if it is malformed.
type Message []byte

// All returns the values of a repeated field of messages, strings or bytes.
func (m Message) All(field protowire.Number) []Message {
	var values []Message
	m.scan(field, protowire.BytesType, func(encoded []byte) {
		value, _ := protowire.ConsumeBytes(encoded)
		values = append(values, value)
	})
	return values
}

// Get returns a field that is a message, a string or bytes.
func (m Message) Get(field protowire.Number) (value Message) {
	m.scan(field, protowire.BytesType, func(encoded []byte) { value, _ = protowire.ConsumeBytes(encoded) })
	return value
}

// Number returns a field that is a varint.
func (m Message) Number(field protowire.Number) (value uint64) {
	m.scan(field, protowire.VarintType, func(encoded []byte) { value, _ = protowire.ConsumeVarint(encoded) })
	return value
}

// With appends a field that is a message, a string or bytes.
func (m Message) With(field protowire.Number, value []byte) Message {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), value)
}

// WithNumber appends a varint, unless it is 0.
func (m Message) WithNumber(field protowire.Number, value uint64) Message {
	if value == 0 {
		return m
	}
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), value)
}

// IsValid reports whether the fields at the top level can be read.
func (m Message) IsValid() bool {
	for len(m) > 0 {
		_, _, size := protowire.ConsumeField(m)
		if size < 0 {
			return false
		}
		m = m[size:]
	}
	return true
}

func (m Message) scan(field protowire.Number, wanted protowire.Type, visit func(encoded []byte)) {
	for len(m) > 0 {
		number, kind, size := protowire.ConsumeField(m)
		if size < 0 {
			panic(protowire.ParseError(size))
		}
		if number == field && kind == wanted {
			_, _, tagSize := protowire.ConsumeTag(m)
			visit(m[tagSize:size])
		}
		m = m[size:]
	}
}
