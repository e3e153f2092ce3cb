package stored

import (
	"math"
	"reflect"
	"time"
	"unicode/utf8"
)

// Recognizes the usual values that encoding/json restores exactly, at less cost than a trial. In doubt, it refuses.
type plainCheck struct {
	targets map[target]bool
}

func (check *plainCheck) accepts(value reflect.Value, depth int) bool {
	if value.Type() == timeType {
		moment := value.Interface().(time.Time)
		return moment.Location() == time.UTC && moment.Year() >= 0 && moment.Year() <= 9999
	}

	facts := factsOf(value.Type())
	if facts.marshals || facts.unmarshals || facts.isPrivate || depth > depthMax {
		return false
	}

	switch value.Kind() {
	case reflect.Bool:
		return true
	case reflect.Float32, reflect.Float64:
		return isFinite(value.Float())
	case reflect.String:
		return utf8.ValidString(value.String()) && value.Type() != numberType
	case reflect.Array, reflect.Slice:
		return check.acceptsItems(value, depth+1)
	case reflect.Map:
		return check.acceptsMap(value, depth+1)
	case reflect.Struct:
		return check.acceptsFields(value, facts.fields, depth+1)
	case reflect.Pointer:
		return value.IsNil() || check.acceptsPointer(value, depth+1)
	case reflect.Interface:
		return value.IsNil() || check.acceptsDynamic(value.Elem(), depth+1)
	default:
		return value.CanInt() || value.CanUint()
	}
}

func (check *plainCheck) acceptsItems(items reflect.Value, depth int) bool {
	for index := range items.Len() {
		item := items.Index(index)
		if !check.accepts(item, depth) {
			return false
		}
		// Only an integer's type matters.
		if item.CanInt() || item.CanUint() {
			break
		}
	}
	return true
}

func (check *plainCheck) acceptsMap(entries reflect.Value, depth int) bool {
	key := reflect.New(entries.Type().Key()).Elem()
	if key.Kind() != reflect.String && !key.CanInt() && !key.CanUint() {
		return false
	}

	value := reflect.New(entries.Type().Elem()).Elem()
	for entry := entries.MapRange(); entry.Next(); {
		key.SetIterKey(entry)
		value.SetIterValue(entry)
		if !check.accepts(key, depth) || !check.accepts(value, depth) {
			return false
		}
	}
	return true
}

func (check *plainCheck) acceptsFields(parent reflect.Value, fields []field, depth int) bool {
	for index := range fields {
		field := &fields[index]
		if field.Anonymous || field.isAmbiguous {
			return false
		}

		value := parent.Field(field.Index[0])
		if field.isHidden || field.omits(value) {
			if !value.IsZero() {
				return false
			}
		} else if !check.accepts(value, depth) {
			return false
		}
	}
	return true
}

// JSON gives each pointer its own target, and has only one kind of null.
func (check *plainCheck) acceptsPointer(pointer reflect.Value, depth int) bool {
	identity := target{pointer.UnsafePointer(), pointer.Type()}
	if check.targets[identity] || isNil(pointer.Elem()) {
		return false
	}

	if check.targets == nil {
		check.targets = map[target]bool{}
	}
	check.targets[identity] = true
	return check.accepts(pointer.Elem(), depth)
}

func (check *plainCheck) acceptsDynamic(value reflect.Value, depth int) bool {
	switch value.Interface().(type) {
	case bool, float64, string, []any, map[string]any:
		return !isNil(value) && check.accepts(value, depth)
	default:
		return false
	}
}

func isFinite(number float64) bool {
	return !math.IsInf(number, 0) && !math.IsNaN(number)
}
