// Package stored converts accumulators to bytes and back, without changing them.
//
// A value that encoding/json restores exactly is stored as its JSON. Any other value has the exact form: "go:", which no
// JSON begins with, and then JSON that only the accumulator's type explains.
//
//	struct      {"name": value}, with all fields under their Go names
//	map         [[key, value]], sorted
//	pointer     [number, value], or [number] for a target that is already written
//	interface   ["type", value]
//	float       a number, "+Inf", "-Inf" or "NaN"
//	complex     "(1+2i)"
//	string      a string, or ["base64"] if it is not UTF-8
//	[]byte      "base64"
//	time.Time   ["time in UTC", "location", offset in seconds]
//
// A type that marshals and unmarshals itself is a string that holds its JSON.
package stored

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
)

const (
	exactPrefix = "go:"
	depthMax    = 1000
	// Of the path in an error.
	pathBytesMax = 200
)

// Encode returns the stored form of a value. Its error names the field that cannot be restored.
func Encode[T any](value T) ([]byte, error) {
	root := reflect.ValueOf(&value).Elem()
	if new(plainCheck).accepts(root, 0) {
		return json.Marshal(value)
	}

	exact := writer{text: []byte(exactPrefix)}
	if err := exact.write(root); err != nil {
		return nil, fmt.Errorf("cannot store accumulator%w; change its type, or set Encode and Decode", within("", err))
	}

	if !exact.hasHiddenData {
		if plain, err := json.Marshal(value); err == nil && restores[T](plain, exact.text) {
			return plain, nil
		}
	}
	return exact.text, nil
}

// Decode reads either form. As with JSON, it ignores unknown fields and leaves missing ones zero.
func Decode[T any](encoded []byte) (value T, err error) {
	if exact, isExact := bytes.CutPrefix(encoded, []byte(exactPrefix)); isExact {
		err = readExact(exact, reflect.ValueOf(&value).Elem())
	} else {
		err = json.Unmarshal(encoded, &value)
	}

	if err != nil {
		return value, fmt.Errorf("cannot restore accumulator%w", within("", err))
	}
	return value, nil
}

// Result converts either form to plain JSON.
func Result[T any](encoded []byte) ([]byte, error) {
	if !bytes.HasPrefix(encoded, []byte(exactPrefix)) {
		return encoded, nil
	}

	value, err := Decode[T](encoded)
	if err != nil {
		return nil, err
	}
	return resultJSON(reflect.ValueOf(&value).Elem())
}

// A trial settles what plainCheck does not know, such as the rules for embedded structs.
func restores[T any](plain, exact []byte) bool {
	var restored T
	if json.Unmarshal(plain, &restored) != nil {
		return false
	}

	again := writer{text: []byte(exactPrefix)}
	return again.write(reflect.ValueOf(&restored).Elem()) == nil && bytes.Equal(again.text, exact)
}

type pathError struct {
	path  string
	cause error
}

func (err pathError) Error() string {
	return fmt.Sprintf("%s: %v", err.path, err.cause)
}

// Puts a field or an index before the error's path.
func within(step string, err error) error {
	inner, hasPath := err.(pathError)
	if !hasPath {
		inner.cause = err
	}

	path := step + inner.path
	return pathError{path[:min(len(path), pathBytesMax)], inner.cause}
}
