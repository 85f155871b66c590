// Package picture turns an entity's state into text, so that two states can be compared and the field named that
// differs. A picture has no addresses and no capacities, and a nil map or slice looks like an empty one.
package picture

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
)

const (
	// FieldBytesMax limits each field of a picture for the host, which must be taken within a call's deadline.
	FieldBytesMax = 100_000
	depthMax      = 100
	// Clients of the admin API read protobuf that is nested 100 deep, and each level of JSON takes three.
	jsonDepthMax   = 24
	safeIntegerMax = 1<<53 - 1
)

// Values of these packages change by being used, and hold no state of an entity.
var tools = []string{"sync", "log", "log/slog", "regexp", "os", "context", "text/template", "html/template"}

// These types have several forms of one number, such as 1.5 and 1.50, and a snapshot keeps only the number.
var decimals = []typeName{{"github.com/shopspring/decimal", "Decimal"}}

type typeName struct{ path, name string }

type shape int

const (
	literal shape = iota
	text
	record
	list
	dictionary
)

// Picture is a value without its identity.
type Picture struct {
	// The field's name, the index or the key under which the parent has this value.
	name  string
	shape shape
	value string
	parts []Picture
}

// Of takes the picture of the value behind a pointer.
func Of(entity any, fieldBytesMax int) Picture {
	whole := Picture{shape: record}
	value := reflect.ValueOf(entity).Elem()
	if value.Kind() != reflect.Struct {
		whole.Add("value", entity, fieldBytesMax)
		return whole
	}
	eachField(value, func(name string, field reflect.Value) { whole.Add(name, field.Interface(), fieldBytesMax) })
	return whole
}

// Add adds a field.
func (p *Picture) Add(name string, value any, bytesMax int) {
	walk := walker{room: bytesMax}
	field := walk.visit(reflect.ValueOf(value), len(name))
	if walk.room < 0 {
		field = Picture{shape: text, value: "too large to compare"}
	}
	field.name = name
	p.parts = append(p.parts, field)
}

// Fields returns the values by their paths, such as items[0].Name.
func (p Picture) Fields() map[string]string {
	fields := map[string]string{}
	for _, part := range p.parts {
		part.flatten(part.name, fields)
	}
	return fields
}

// Lines has a line for each of Fields, with a tab between path and value.
func (p Picture) Lines() []byte {
	var lines []byte
	fields := p.Fields()
	for _, path := range slices.Sorted(maps.Keys(fields)) {
		lines = append(lines, path+"\t"+fields[path]+"\n"...)
	}
	return lines
}

// JSON is the form that operators see if an entity has no snapshot.
func (p Picture) JSON() []byte { return p.appendJSON(nil, 0) }

func (p Picture) flatten(path string, fields map[string]string) {
	switch p.shape {
	case literal:
		fields[path] = p.value
	case text:
		fields[path] = strconv.Quote(p.value)
	case record:
		for _, part := range p.parts {
			part.flatten(path+"."+part.name, fields)
		}
	case list, dictionary:
		for _, part := range p.parts {
			element := path + "[" + part.name + "]"
			before := len(fields)
			part.flatten(element, fields)
			if len(fields) == before {
				// As in a set, the element counts although it holds nothing.
				fields[element] = "{}"
			}
		}
	}
}

func (p Picture) appendJSON(out []byte, depth int) []byte {
	switch {
	case p.shape == literal:
		return append(out, p.value...)
	case p.shape == text:
		return appendQuoted(out, p.value)
	case depth > jsonDepthMax:
		return appendQuoted(out, "..")
	}
	brackets := "{}"
	if p.shape == list {
		brackets = "[]"
	}
	out = append(out, brackets[0])
	for index, part := range p.parts {
		if index > 0 {
			out = append(out, ',')
		}
		if strings.HasPrefix(part.name, `"`) {
			out = append(out, part.name+":"...)
		} else if p.shape != list {
			out = append(appendQuoted(out, part.name), ':')
		}
		out = part.appendJSON(out, depth+1)
	}
	return append(out, brackets[1])
}

func appendQuoted(out []byte, value string) []byte {
	out = append(out, '"')
	for at, char := range value {
		// A byte that is no UTF-8 is escaped too, so that binary keys stay distinct.
		isBinary := char == '\uFFFD' && !strings.HasPrefix(value[at:], "\uFFFD")
		if char < ' ' || char == '"' || char == '\\' || isBinary {
			out = fmt.Appendf(out, `\u%04x`, value[at])
		} else {
			out = append(out, string(char)...)
		}
	}
	return append(out, '"')
}

type walker struct {
	room  int
	depth int
	// The pointers that lead to the present value.
	within []any
}

func (w *walker) visit(value reflect.Value, pathBytes int) Picture {
	if w.room < 0 || w.depth > depthMax {
		return Picture{shape: text, value: ".."}
	}
	value = contentOf(value)
	if leaf, isLeaf := leafOf(value); isLeaf {
		w.room -= pathBytes + len(leaf.value)
		return leaf
	}
	w.room--
	w.depth++
	defer func() { w.depth-- }()
	var whole Picture
	add := func(name string, inner reflect.Value) {
		part := w.visit(inner, pathBytes+len(name)+2)
		part.name = name
		whole.parts = append(whole.parts, part)
	}
	switch value.Kind() {
	case reflect.Interface:
		return w.visit(value.Elem(), pathBytes)
	case reflect.Pointer:
		if slices.Contains(w.within, value.Interface()) {
			return Picture{shape: text, value: ".."}
		}
		w.within = append(w.within, value.Interface())
		whole = w.visit(value.Elem(), pathBytes)
		w.within = w.within[:len(w.within)-1]
	case reflect.Struct:
		whole.shape = record
		eachField(value, add)
	case reflect.Map:
		whole.shape = dictionary
		for entry := value.MapRange(); w.room >= 0 && entry.Next(); {
			add(string(w.visit(entry.Key(), 0).JSON()), entry.Value())
		}
		slices.SortFunc(whole.parts, func(a, b Picture) int { return strings.Compare(a.name, b.name) })
	default:
		whole.shape = list
		for index := 0; w.room >= 0 && index < value.Len(); index++ {
			add(strconv.Itoa(index), value.Index(index))
		}
	}
	return whole
}

// contentOf opens the containers that hide state behind unsafe pointers. It returns any other value as it is.
func contentOf(value reflect.Value) reflect.Value {
	if value.Kind() != reflect.Struct {
		return value
	}
	kind := value.Type()
	if kind == reflect.TypeFor[sync.Map]() {
		return reflect.ValueOf(maps.Collect(addressable(value).Addr().Interface().(*sync.Map).Range))
	}
	if kind.PkgPath() == "sync/atomic" && strings.HasPrefix(kind.Name(), "Pointer[") {
		// Its first field is a [0]*T. To call Load by reflection would keep the linker from dropping methods.
		return reflect.NewAt(kind.Field(0).Type.Elem().Elem(), value.FieldByName("v").UnsafePointer())
	}
	return value
}

func addressable(value reflect.Value) reflect.Value {
	if value.CanAddr() {
		return value
	}
	copied := reflect.New(value.Type()).Elem()
	copied.Set(value)
	return copied
}

func leafOf(value reflect.Value) (Picture, bool) {
	switch {
	case !value.IsValid():
		return Picture{value: "null"}, true
	case value.CanInt():
		return number(strconv.FormatInt(value.Int(), 10), float64(value.Int())), true
	case value.CanUint():
		return number(strconv.FormatUint(value.Uint(), 10), float64(value.Uint())), true
	case value.CanFloat():
		return number(strconv.FormatFloat(value.Float(), 'g', -1, value.Type().Bits()), value.Float()), true
	case value.CanComplex():
		return Picture{shape: text, value: fmt.Sprint(value.Complex())}, true
	case value.Kind() == reflect.Bool:
		return Picture{value: strconv.FormatBool(value.Bool())}, true
	case value.Kind() == reflect.String:
		return Picture{shape: text, value: value.String()}, true
	case value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8:
		return Picture{shape: text, value: string(value.Bytes())}, true
	case value.Type() == reflect.TypeFor[time.Time]():
		return Picture{shape: text, value: value.Interface().(time.Time).UTC().Format(time.RFC3339Nano)}, true
	case value.Type() == reflect.TypeFor[time.Location]():
		location := value.Interface().(time.Location)
		return Picture{shape: text, value: location.String()}, true
	case slices.Contains(decimals, typeName{value.Type().PkgPath(), value.Type().Name()}):
		return Picture{shape: text, value: fmt.Sprint(value.Interface())}, true
	case value.Kind() == reflect.Chan:
		return Picture{shape: text, value: "a channel of length " + strconv.Itoa(value.Len())}, true
	case isTool(value.Type()):
		return Picture{shape: text, value: value.Type().String()}, true
	}
	return Picture{}, false
}

func isTool(kind reflect.Type) bool {
	switch kind.Kind() {
	case reflect.Func, reflect.UnsafePointer:
		return true
	}
	return slices.Contains(tools, kind.PkgPath())
}

// JSON has no NaN, and its readers lose the digits of large integers.
func number(digits string, size float64) Picture {
	if math.Abs(size) <= safeIntegerMax {
		return Picture{value: digits}
	}
	return Picture{shape: text, value: digits}
}

// eachField also lends unexported fields, which reflection gives out only by their addresses.
func eachField(value reflect.Value, visit func(name string, field reflect.Value)) {
	value = addressable(value)
	// A struct that only embeds a message has its methods too, but not its first field.
	_, isMessage := value.Addr().Interface().(proto.Message)
	isMessage = isMessage && value.NumField() > 0 && value.Type().Field(0).Type.Name() == "MessageState"
	for index := range value.NumField() {
		field := value.Type().Field(index)
		isBookkeeping := isMessage && !strings.HasPrefix(string(field.Tag), "protobuf")
		if field.Name != "_" && !isBookkeeping {
			visit(field.Name, reflect.NewAt(field.Type, value.Field(index).Addr().UnsafePointer()).Elem())
		}
	}
}
