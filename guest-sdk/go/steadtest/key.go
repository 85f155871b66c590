package steadtest

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"stead/internal/core"
	"stead/internal/schema"
)

var keyEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// entityOf returns the id that the host reads from the nearest key in a request. It is empty if the key is left out.
func entityOf(request proto.Message) string {
	seen := map[protoreflect.FullName]bool{}
	for queue := []protoreflect.Message{request.ProtoReflect()}; len(queue) > 0; queue = queue[1:] {
		message := queue[0]
		kind := message.Descriptor()
		if numbers := schema.KeyFields(core.Descriptors, string(kind.FullName())); len(numbers) > 0 {
			return joinKey(message, numbers)
		}
		for index := range kind.Fields().Len() {
			field := kind.Fields().Get(index)
			inner := field.Message()
			if inner != nil && field.Cardinality() != protoreflect.Repeated && !seen[inner.FullName()] {
				seen[inner.FullName()] = true
				queue = append(queue, message.Get(field).Message())
			}
		}
	}
	return ""
}

func joinKey(message protoreflect.Message, numbers []protoreflect.FieldNumber) string {
	slices.Sort(numbers)
	var parts []string
	isSet := false
	for _, number := range numbers {
		field := message.Descriptor().Fields().ByNumber(number)
		value := message.Get(field)
		isSet = isSet || !value.Equal(field.Default())
		part := keyPart(value)
		if len(numbers) > 1 {
			part = keyEscapes.Replace(part)
		}
		parts = append(parts, part)
	}
	if !isSet || slices.Contains(parts, "") {
		return ""
	}
	return strings.Join(parts, "/")
}

func keyPart(value protoreflect.Value) string {
	switch value.Interface() {
	case true:
		return "1"
	case false:
		return "0"
	}
	return value.String()
}
