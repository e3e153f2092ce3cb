package stored

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"time"
)

// Reads the exact form. A node is parsed JSON, which another version of the plugin may have written for another type.
type reader struct {
	pointers map[string]reflect.Value
}

// Has at most the zones of the time zone database.
var locations = map[string]*time.Location{}

func readExact(text []byte, into reflect.Value) error {
	var root any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&root); err != nil {
		return err
	}

	return reader{map[string]reflect.Value{}}.read(root, into)
}

func (in reader) read(node any, into reflect.Value) error {
	switch node := node.(type) {
	case nil:
		return nil
	case bool:
		if into.Kind() == reflect.Bool {
			into.SetBool(node)
			return nil
		}
	case json.Number:
		return readNumber(string(node), into)
	case string:
		return readString(node, into)
	case []any:
		return in.readArray(node, into)
	case map[string]any:
		if into.Kind() == reflect.Struct {
			return in.readStruct(node, into)
		}
	}
	return mismatch(into)
}

func readNumber(text string, into reflect.Value) error {
	switch {
	case into.CanInt():
		number, err := strconv.ParseInt(text, 10, into.Type().Bits())
		into.SetInt(number)
		return err
	case into.CanUint():
		number, err := strconv.ParseUint(text, 10, into.Type().Bits())
		into.SetUint(number)
		return err
	case into.CanFloat():
		number, err := strconv.ParseFloat(text, into.Type().Bits())
		into.SetFloat(number)
		return err
	case into.CanComplex():
		number, err := strconv.ParseComplex(text, 128)
		into.SetComplex(number)
		return err
	default:
		return mismatch(into)
	}
}

func readString(text string, into reflect.Value) error {
	switch {
	case factsOf(into.Type()).isOpaque:
		return json.Unmarshal([]byte(text), into.Addr().Interface())
	case into.Kind() == reflect.String:
		into.SetString(text)
		return nil
	case isBytes(into.Type()):
		decoded, err := base64.StdEncoding.DecodeString(text)
		into.SetBytes(decoded)
		return err
	default:
		return readNumber(text, into)
	}
}

func (in reader) readArray(nodes []any, into reflect.Value) error {
	switch kind := into.Kind(); {
	case into.Type() == timeType && len(nodes) == 3:
		return readTime(nodes, into)
	case kind == reflect.String && len(nodes) == 1:
		decoded, err := base64.StdEncoding.DecodeString(fmt.Sprint(nodes[0]))
		into.SetString(string(decoded))
		return err
	case kind == reflect.Slice:
		into.Set(reflect.MakeSlice(into.Type(), len(nodes), len(nodes)))
		return in.readItems(nodes, into)
	case kind == reflect.Array && len(nodes) <= into.Len():
		return in.readItems(nodes, into)
	case kind == reflect.Map:
		return in.readMap(nodes, into)
	case kind == reflect.Pointer && len(nodes) > 0:
		return in.readPointer(nodes, into)
	case kind == reflect.Interface && len(nodes) == 2:
		return in.readDynamic(nodes, into)
	default:
		return mismatch(into)
	}
}

func (in reader) readItems(nodes []any, into reflect.Value) error {
	for index, node := range nodes {
		if err := in.read(node, into.Index(index)); err != nil {
			return within(fmt.Sprintf("[%d]", index), err)
		}
	}
	return nil
}

func (in reader) readMap(nodes []any, into reflect.Value) error {
	into.Set(reflect.MakeMapWithSize(into.Type(), len(nodes)))
	for _, node := range nodes {
		pair, _ := node.([]any)
		key := reflect.New(into.Type().Key()).Elem()
		if len(pair) != 2 || in.read(pair[0], key) != nil || !key.Comparable() {
			return mismatch(into)
		}

		value := reflect.New(into.Type().Elem()).Elem()
		if err := in.read(pair[1], value); err != nil {
			return within(fmt.Sprintf("[%v]", pair[0]), err)
		}
		into.SetMapIndex(key, value)
	}
	return nil
}

func (in reader) readStruct(nodes map[string]any, into reflect.Value) error {
	for _, field := range factsOf(into.Type()).fields {
		if err := in.read(nodes[field.Name], field.of(into)); err != nil {
			return within("."+field.Name, err)
		}
	}
	return nil
}

func (in reader) readPointer(nodes []any, into reflect.Value) error {
	number := fmt.Sprint(nodes[0])
	pointer, isKnown := in.pointers[number]
	if !isKnown {
		pointer = reflect.New(into.Type().Elem())
		in.pointers[number] = pointer
	}
	if !pointer.Type().AssignableTo(into.Type()) {
		return mismatch(into)
	}

	into.Set(pointer)
	if len(nodes) == 1 {
		return nil
	}
	return in.read(nodes[1], pointer.Elem())
}

func (in reader) readDynamic(nodes []any, into reflect.Value) error {
	name, _ := nodes[0].(string)
	typ := typeNamed(name)
	if typ == nil || !typ.AssignableTo(into.Type()) {
		return mismatch(into)
	}

	value := reflect.New(typ).Elem()
	err := in.read(nodes[1], value)
	into.Set(value)
	return err
}

func readTime(nodes []any, into reflect.Value) error {
	moment, err := time.Parse(time.RFC3339Nano, fmt.Sprint(nodes[0]))
	if err != nil {
		return err
	}
	offset, err := strconv.Atoi(fmt.Sprint(nodes[2]))
	if err != nil {
		return err
	}

	name := fmt.Sprint(nodes[1])
	moment = moment.In(locationOrUTC(name))
	if _, found := moment.Zone(); found != offset || locationName(moment) != name {
		moment = moment.In(time.FixedZone(name, offset))
	}
	into.Set(reflect.ValueOf(moment))
	return nil
}

func locationOrUTC(name string) *time.Location {
	if locations[name] == nil {
		location, err := time.LoadLocation(name)
		if err != nil {
			return time.UTC
		}
		locations[name] = location
	}
	return locations[name]
}

func mismatch(into reflect.Value) error {
	return fmt.Errorf("the stored value is not a %s", into.Type())
}
