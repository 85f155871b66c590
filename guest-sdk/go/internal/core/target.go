package core

import (
	"encoding/json"
	"maps"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"stead/internal/wire"
)

// NewTarget encodes a call.
func NewTarget(service, method string, request proto.Message, metadata map[string][]string) Target {
	target := Target{Service: service, Method: method, Payload: Marshal(request)}
	for _, name := range slices.Sorted(maps.Keys(metadata)) {
		for _, value := range metadata[name] {
			if !utf8.ValidString(value) {
				panic("the metadata " + name + " is not UTF-8; validate it, or encode it in base64")
			}
			target.Metadata = append(target.Metadata, Entry{name, value})
		}
	}
	return target
}

// AsUser wraps a call in a stead.web.v1.UserCall for a method of the host.
func AsUser(hostMethod string, claims map[string]any, call Target) Target {
	if claims == nil {
		claims = map[string]any{}
	}
	for name, value := range claims {
		// JSON would replace the bytes, and so give two users one name.
		if text, isText := value.(string); isText && !utf8.ValidString(text) {
			panic("the claim " + name + " is not UTF-8")
		}
	}
	encoded, err := json.Marshal(claims)
	if err != nil {
		panic("the claims cannot be encoded: " + err.Error())
	}
	wrapped := wire.Message{}.With(wire.UserCallService, []byte(call.Service)).With(wire.UserCallMethod, []byte(call.Method))
	wrapped = wrapped.With(wire.UserCallPayload, call.Payload).With(wire.UserCallClaims, encoded)
	return Target{HostService, hostMethod, wrapped, call.Metadata}
}
