package stored

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"
)

// Writes the exact form. Equal values give equal bytes.
type writer struct {
	text    []byte
	depth   int
	targets map[target]*writtenTarget
	// The value has fields that JSON would leave out.
	hasHiddenData bool
	// The writer only finds out whether all of a value can be stored.
	isTrial bool
}

type writtenTarget struct {
	number     int
	isComplete bool
}

type mapEntry struct {
	key   []byte
	value reflect.Value
}

func (out *writer) write(value reflect.Value) error {
	if out.depth > depthMax {
		return fmt.Errorf("the value has more than %d levels, or contains itself", depthMax)
	}
	out.depth++
	defer func() { out.depth-- }()

	switch {
	case isNil(value):
		out.add("null")
	case value.Type() == timeType:
		moment := value.Interface().(time.Time)
		_, offset := moment.Zone()
		return out.addJSON([]any{moment.UTC(), locationName(moment), offset})
	case factsOf(value.Type()).isOpaque:
		own, err := json.Marshal(addressable(value).Addr().Interface())
		if err != nil {
			return err
		}
		return out.addJSON(string(own))
	case isBytes(value.Type()):
		return out.addJSON(value.Bytes())
	case value.CanInt():
		out.text = strconv.AppendInt(out.text, value.Int(), 10)
	case value.CanUint():
		out.text = strconv.AppendUint(out.text, value.Uint(), 10)
	case value.CanFloat() && isFinite(value.Float()):
		out.text = strconv.AppendFloat(out.text, value.Float(), 'g', -1, value.Type().Bits())
	case value.CanFloat():
		return out.addJSON(fmt.Sprint(value.Float()))
	case value.CanComplex():
		return out.addJSON(strconv.FormatComplex(value.Complex(), 'g', -1, 128))
	default:
		return out.writeByKind(value)
	}
	return nil
}

// The local zone can call itself UTC, but times in the two are different map keys.
func locationName(moment time.Time) string {
	if moment.Location() == time.Local {
		return "Local"
	}
	return moment.Location().String()
}

func (out *writer) writeByKind(value reflect.Value) error {
	switch value.Kind() {
	case reflect.Bool:
		return out.addJSON(value.Bool())
	case reflect.String:
		if !utf8.ValidString(value.String()) {
			return out.addJSON([][]byte{[]byte(value.String())})
		}
		return out.addJSON(value.String())
	case reflect.Array, reflect.Slice:
		return out.writeItems(value)
	case reflect.Map:
		return out.writeMap(value)
	case reflect.Struct:
		return out.writeStruct(addressable(value))
	case reflect.Pointer:
		return out.writePointer(value)
	case reflect.Interface:
		return out.writeDynamic(value.Elem())
	default:
		return fmt.Errorf("a %s is not data", value.Type())
	}
}

func (out *writer) writeItems(items reflect.Value) error {
	out.add("[")
	for index := range items.Len() {
		if err := out.write(items.Index(index)); err != nil {
			return within(fmt.Sprintf("[%d]", index), err)
		}
		out.add(",")
	}
	out.end("]")
	return nil
}

func (out *writer) writeMap(value reflect.Value) error {
	entries := make([]mapEntry, 0, value.Len())
	for entry := value.MapRange(); entry.Next(); {
		key, err := out.keyText(entry.Key())
		if err != nil {
			return err
		}
		entries = append(entries, mapEntry{key, entry.Value()})
	}
	slices.SortFunc(entries, func(left, right mapEntry) int { return bytes.Compare(left.key, right.key) })

	out.add("[")
	for _, entry := range entries {
		out.add("[", string(entry.key), ",")
		if err := out.write(entry.value); err != nil {
			return within(fmt.Sprintf("[%s]", entry.key), err)
		}
		out.add("],")
	}
	out.end("]")
	return nil
}

// Go compares pointers by address, also the location of a time. A plugin would not find such a key again.
func (out *writer) keyText(key reflect.Value) ([]byte, error) {
	own := writer{depth: out.depth, isTrial: out.isTrial}
	if err := own.write(key); err != nil {
		return nil, err
	}

	if hasAddress(key) {
		return nil, errors.New("a map key cannot hold a pointer, or a time other than in UTC or from time.Unix")
	}
	return own.text, nil
}

func hasAddress(key reflect.Value) bool {
	if key.Type() == timeType {
		moment := key.Interface().(time.Time)
		return moment != moment.UTC() && moment != moment.Local()
	}

	switch key.Kind() {
	case reflect.Pointer:
		return !key.IsNil()
	case reflect.Interface:
		return !key.IsNil() && hasAddress(key.Elem())
	case reflect.Array:
		for index := range key.Len() {
			if hasAddress(key.Index(index)) {
				return true
			}
		}
	case reflect.Struct:
		facts := factsOf(key.Type())
		parent := addressable(key)
		return !facts.isOpaque && slices.ContainsFunc(facts.fields, func(part field) bool { return hasAddress(part.of(parent)) })
	}
	return false
}

func (out *writer) writeStruct(parent reflect.Value) error {
	facts := factsOf(parent.Type())

	out.add("{")
	for index := range facts.fields {
		field := &facts.fields[index]
		value := field.of(parent)
		// An unlocked mutex has no data, and its fields differ between releases of Go.
		if value.IsZero() && isLock(field.Type) {
			continue
		}
		// With `json:"-"`, a sum is only kept out of results. A callback or a link to a parent is not stored either.
		if field.isOmitted && !out.isTrial && (&writer{isTrial: true}).write(value) != nil {
			continue
		}
		if facts.isPrivate || field.isHidden && !value.IsZero() && !facts.unmarshals {
			out.hasHiddenData = true
		}

		out.add(`"`, field.Name, `":`)
		if err := out.write(value); err != nil {
			return within("."+field.Name, err)
		}
		out.add(",")
	}
	out.end("}")
	return nil
}

func (out *writer) writePointer(pointer reflect.Value) error {
	identity := target{pointer.UnsafePointer(), pointer.Type()}
	if known := out.targets[identity]; known != nil {
		if !known.isComplete {
			return errors.New("the value contains itself")
		}
		return out.addJSON([]int{known.number})
	}

	if out.targets == nil {
		out.targets = map[target]*writtenTarget{}
	}
	written := &writtenTarget{number: len(out.targets)}
	out.targets[identity] = written

	out.add("[", strconv.Itoa(written.number), ",")
	err := out.write(pointer.Elem())
	out.add("]")
	written.isComplete = true
	return err
}

func (out *writer) writeDynamic(value reflect.Value) error {
	name := value.Type().String()
	if typeNamed(name) != value.Type() {
		return fmt.Errorf("a %s in an interface cannot be restored", name)
	}

	out.add(`["`, name, `",`)
	err := out.write(value)
	out.add("]")
	return err
}

func (out *writer) add(pieces ...string) {
	for _, piece := range pieces {
		out.text = append(out.text, piece...)
	}
}

func (out *writer) addJSON(value any) error {
	encoded, err := json.Marshal(value)
	out.text = append(out.text, encoded...)
	return err
}

// Closes an array or object in which a comma follows each item.
func (out *writer) end(bracket string) {
	out.text = bytes.TrimSuffix(out.text, []byte(","))
	out.add(bracket)
}
