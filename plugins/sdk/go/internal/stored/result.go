package stored

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

type object = map[string]json.RawMessage

// Writes what encoding/json writes, and fills its gaps: a number that is not finite is null, any map key is a string,
// and a struct without exported fields shows its other fields instead of {}.
func resultJSON(value reflect.Value) (json.RawMessage, error) {
	plain, err := json.Marshal(value.Interface())
	if err == nil && !bytes.Contains(plain, []byte("{}")) {
		return plain, nil
	}

	value = addressable(value)
	switch kind := value.Kind(); {
	case factsOf(value.Type()).marshals:
		return json.Marshal(value.Addr().Interface())
	case isNil(value) || value.CanFloat():
		return json.RawMessage("null"), nil
	case value.CanComplex():
		return json.Marshal(fmt.Sprint(value.Complex()))
	case kind == reflect.Pointer || kind == reflect.Interface:
		return resultJSON(value.Elem())
	case kind == reflect.Array || kind == reflect.Slice:
		return itemsJSON(value)
	case kind == reflect.Map:
		return mapJSON(value)
	case kind == reflect.Struct:
		members := object{}
		if err := addFields(members, value); err != nil {
			return nil, err
		}
		return json.Marshal(members)
	default:
		return plain, err
	}
}

func itemsJSON(value reflect.Value) (_ json.RawMessage, err error) {
	items := make([]json.RawMessage, value.Len())
	for index := range items {
		if items[index], err = resultJSON(value.Index(index)); err != nil {
			return nil, err
		}
	}
	return json.Marshal(items)
}

func mapJSON(value reflect.Value) (json.RawMessage, error) {
	members := object{}
	for entry := value.MapRange(); entry.Next(); {
		name, err := keyName(entry.Key())
		if err != nil {
			return nil, err
		}
		if members[name] != nil {
			return nil, fmt.Errorf("two keys of a %s are both %q in JSON; set Fire", value.Type(), name)
		}

		if members[name], err = resultJSON(entry.Value()); err != nil {
			return nil, err
		}
	}
	return json.Marshal(members)
}

func keyName(key reflect.Value) (name string, err error) {
	// The last bucket of a histogram is often +Inf.
	if key.CanFloat() && !isFinite(key.Float()) {
		return fmt.Sprint(key.Float()), nil
	}

	text, err := resultJSON(key)
	if !bytes.HasPrefix(text, []byte(`"`)) {
		return string(text), err
	}
	err = json.Unmarshal(text, &name)
	return name, err
}

// A struct's own fields take precedence over those of the structs that it embeds.
func addFields(members object, parent reflect.Value) error {
	facts := factsOf(parent.Type())

	var inlined []reflect.Value
	for _, field := range facts.fields {
		value := field.of(parent)
		if field.isOmitted || field.isHidden && !facts.isPrivate || isLock(field.Type) || field.omits(value) {
			continue
		}

		if field.isInlined && !isNil(value) {
			inlined = append(inlined, reflect.Indirect(value))
		}
		if field.isInlined || members[field.jsonName] != nil {
			continue
		}

		text, err := resultJSON(value)
		if err == nil && slices.Contains(field.options, "string") && string(text) != "null" {
			text, err = json.Marshal(string(text))
		}
		if err != nil {
			return err
		}
		members[field.jsonName] = text
	}

	for _, embedded := range inlined {
		if err := addFields(members, embedded); err != nil {
			return err
		}
	}
	return nil
}
