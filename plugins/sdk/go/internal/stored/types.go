package stored

// This file has what the other files need to know about a type. A plugin has one thread, so the cache needs no lock.

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"
)

type typeFacts struct {
	// Whether the type has such a method for JSON or text.
	marshals, unmarshals bool
	// Its own methods store and restore it.
	isOpaque bool
	// A struct that has fields, none of which encoding/json can see.
	isPrivate bool
	fields    []field
}

type field struct {
	reflect.StructField
	jsonName string
	options  []string
	// It has the tag `json:"-"`.
	isOmitted bool
	// JSON has the fields of this embedded struct in its place.
	isInlined bool
	// JSON leaves it out.
	isHidden bool
	// Another field has the same JSON name.
	isAmbiguous bool
}

// Identifies the target of a pointer.
type target struct {
	address unsafe.Pointer
	typ     reflect.Type
}

var (
	timeType   = reflect.TypeFor[time.Time]()
	numberType = reflect.TypeFor[json.Number]()
	knownFacts = map[reflect.Type]*typeFacts{}
	namedTypes = typesByName(
		false, "", 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0),
		float32(0), 0.0, complex64(0), 0i, struct{}{}, time.Time{}, time.Second, json.Number(""), json.RawMessage{},
	)
)

func factsOf(typ reflect.Type) *typeFacts {
	if facts, isKnown := knownFacts[typ]; isKnown {
		return facts
	}

	facts := &typeFacts{marshals: marshals(typ), fields: fieldsOf(typ)}
	facts.unmarshals = implements[json.Unmarshaler](typ) || implements[encoding.TextUnmarshaler](typ)
	// The text of a big.Float lacks its precision, and encoding/json reformats a RawMessage.
	isLossy := typ.String() == "big.Float" || typ == reflect.TypeFor[json.RawMessage]()
	facts.isOpaque = facts.marshals && facts.unmarshals && !isLossy
	facts.isPrivate = len(facts.fields) > 0 && !facts.marshals && !isLock(typ)

	for _, field := range facts.fields {
		// The methods of an embedded type know nothing of the fields beside it.
		if field.Anonymous && marshals(withoutPointer(field.Type)) {
			facts.isOpaque = false
		}
		if !field.isHidden && !isLock(field.Type) {
			facts.isPrivate = false
		}
	}

	knownFacts[typ] = facts
	return facts
}

func fieldsOf(typ reflect.Type) (fields []field) {
	if typ.Kind() != reflect.Struct {
		return nil
	}

	for index := range typ.NumField() {
		next := field{StructField: typ.Field(index)}
		if next.Name == "_" {
			continue
		}

		tag := next.Tag.Get("json")
		parts := strings.Split(tag, ",")
		next.options = parts[1:]
		next.jsonName = parts[0]
		if parts[0] == "" {
			next.jsonName = next.Name
		}

		embedsStruct := next.Anonymous && withoutPointer(next.Type).Kind() == reflect.Struct
		next.isInlined = embedsStruct && parts[0] == ""
		next.isOmitted = tag == "-"
		next.isHidden = next.isOmitted || !(next.IsExported() || embedsStruct)
		next.isAmbiguous = slices.ContainsFunc(fields, func(other field) bool { return other.jsonName == next.jsonName })
		fields = append(fields, next)
	}
	return fields
}

// Returns the field of an addressable struct. Without unsafe, reflect could not set an unexported one.
func (field *field) of(parent reflect.Value) reflect.Value {
	value := parent.Field(field.Index[0])
	if value.CanSet() {
		return value
	}
	return reflect.NewAt(field.Type, unsafe.Pointer(value.UnsafeAddr())).Elem()
}

// Whether the field's tag leaves this value out of JSON.
func (field *field) omits(value reflect.Value) bool {
	if slices.Contains(field.options, "omitzero") && value.IsZero() {
		return true
	}
	if !slices.Contains(field.options, "omitempty") {
		return false
	}

	switch value.Kind() {
	case reflect.Array, reflect.Map, reflect.Slice:
		return value.Len() == 0
	default:
		return value.Kind() != reflect.Struct && value.IsZero()
	}
}

// Returns the type of a value in an interface, or nil. Go cannot look up a program's own types by name.
func typeNamed(name string) reflect.Type {
	if rest, isSlice := strings.CutPrefix(name, "[]"); isSlice {
		if element := typeNamed(rest); element != nil {
			return reflect.SliceOf(element)
		}
	}

	if rest, isMap := strings.CutPrefix(name, "map["); isMap {
		keyName, elementName, _ := strings.Cut(rest, "]")
		key := namedTypes[keyName]
		element := typeNamed(elementName)
		if key != nil && key.Comparable() && element != nil {
			return reflect.MapOf(key, element)
		}
	}
	return namedTypes[name]
}

func typesByName(samples ...any) map[string]reflect.Type {
	types := map[string]reflect.Type{"interface {}": reflect.TypeFor[any]()}
	for _, sample := range samples {
		types[reflect.TypeOf(sample).String()] = reflect.TypeOf(sample)
	}
	return types
}

func marshals(typ reflect.Type) bool {
	return implements[json.Marshaler](typ) || implements[encoding.TextMarshaler](typ)
}

func implements[Interface any](typ reflect.Type) bool {
	return reflect.PointerTo(typ).Implements(reflect.TypeFor[Interface]())
}

func isLock(typ reflect.Type) bool {
	return withoutPointer(typ).PkgPath() == "sync"
}

func isBytes(typ reflect.Type) bool {
	return typ.Kind() == reflect.Slice && typ.Elem().Kind() == reflect.Uint8
}

func withoutPointer(typ reflect.Type) reflect.Type {
	if typ.Kind() == reflect.Pointer {
		return typ.Elem()
	}
	return typ
}

func isNil(value reflect.Value) bool {
	switch value.Kind() {
	case reflect.Chan, reflect.Func, reflect.Interface, reflect.Map, reflect.Pointer, reflect.Slice, reflect.UnsafePointer:
		return value.IsNil()
	default:
		return false
	}
}

func addressable(value reflect.Value) reflect.Value {
	if value.CanAddr() {
		return value
	}

	copied := reflect.New(value.Type()).Elem()
	copied.Set(value)
	return copied
}
