package core

import (
	"fmt"

	"google.golang.org/protobuf/proto"
)

// NameOf returns the full name of a message's type. The message may be a nil pointer.
func NameOf(message proto.Message) string { return string(proto.MessageName(message)) }

// IsNil reports whether the message is nil or a nil pointer.
func IsNil(message proto.Message) bool { return message == nil || !message.ProtoReflect().IsValid() }

// Marshal gives equal messages the same bytes. It panics for an invalid one, such as a string that is not UTF-8.
func Marshal(message proto.Message) []byte {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(message)
	if err != nil {
		panic(fmt.Sprintf("a %s cannot be encoded: %v", NameOf(message), err))
	}
	return data
}

// Unmarshal drops unknown fields, as all SDKs do. Otherwise a client could store a field that a later version trusts, and
// a reserved field would never be erased. The host itself keeps those of a value's state over a rollback.
func Unmarshal(data []byte, into proto.Message) error {
	return proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, into)
}

// Encode is Marshal with the name of the type.
func Encode(message proto.Message) Encoded { return Encoded{NameOf(message), Marshal(message)} }

// Decode reads a new message of the same type as like. It returns one also with an error.
func Decode(like proto.Message, data []byte) (proto.Message, error) {
	message := like.ProtoReflect().Type().New().Interface()
	if err := Unmarshal(data, message); err != nil {
		return message, fmt.Errorf("not a valid %s: %w", NameOf(like), err)
	}
	return message, nil
}

// DecodeRequest is Decode for a caller's message.
func DecodeRequest(like proto.Message, data []byte) (proto.Message, error) {
	request, err := Decode(like, data)
	if err != nil {
		return request, &Rejection{Code: InvalidArgument, Message: "the request is " + err.Error()}
	}
	return request, nil
}

// ReplyOf makes a message an answer, and nil no answer.
func ReplyOf(message proto.Message) Answer {
	if IsNil(message) {
		return Answer{}
	}
	return Answer{HasReply: true, Reply: Marshal(message)}
}

func decodeStored(like proto.Message, stored Encoded, role string) (proto.Message, error) {
	if stored.Type != NameOf(like) {
		return nil, fmt.Errorf("the %s is of type %s", role, stored.Type)
	}
	return Decode(like, stored.Data)
}
