package millstream

import (
	"bytes"
	"encoding/json"
	"errors"
	"unsafe"
)

// Serde converts between JSON values and stored bytes. An error refuses only that item.
//
// Value is a type that encoding/json can read and write. A number in an `any` is a json.Number, which keeps its digits.
type Serde[Value any] struct {
	Descriptor
	Encode func(value Value) ([]byte, error)
	Decode func(encoded []byte) (Value, error)
}

// The cases of the WIT variant datum.
const (
	jsonDatum = iota
	textDatum
	rawDatum
)

type datum struct {
	kind    uint8
	content list
}

type encodedItem struct {
	failed  bool
	content list
}

type decodedItem struct {
	failed bool
	// A datum, or the list of a reason.
	payload [3]uint32
}

var (
	encodeItem func(item datum) ([]byte, error)
	decodeItem func(encoded []byte) ([]byte, error)
)

// RegisterSerde makes the plugin a component of the world serde.
func RegisterSerde[Value any](plugin Serde[Value]) {
	register("millstream-world:serde;", plugin.Descriptor)
	encodeItem = plugin.encode
	decodeItem = plugin.decode
}

func (plugin Serde[Value]) encode(item datum) ([]byte, error) {
	text, err := item.asJSON()
	if err != nil {
		return nil, err
	}

	var value Value
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return nil, err
	}

	// The plugin may use its buffer again for the next item.
	encoded, err := plugin.Encode(value)
	return bytes.Clone(encoded), err
}

func (plugin Serde[Value]) decode(encoded []byte) ([]byte, error) {
	value, err := plugin.Decode(encoded)
	if err != nil {
		return nil, err
	}
	return json.Marshal(&value)
}

func (item datum) asJSON() ([]byte, error) {
	content := lift[byte](item.content)
	if item.kind == textDatum {
		return json.Marshal(string(content))
	}
	if item.kind == rawDatum || !json.Valid(content) {
		return nil, errors.New("expected a JSON value")
	}
	return content, nil
}

// The unnamed parameters of these exports are the topic and the part.
//
//go:wasmexport millstream:plugin/coding@0.1.0#encode
func encodeItems(_, _, _, address, length uint32) unsafe.Pointer {
	beginCall()
	defer endCall()

	results := make([]encodedItem, length)
	for index, item := range lift[datum](list{address, length}) {
		encoded, err := encodeItem(item)
		if err != nil {
			results[index] = encodedItem{failed: true, content: lowerText(err.Error())}
			continue
		}
		results[index] = encodedItem{content: lower(encoded)}
	}
	return reply(lower(results))
}

//go:wasmexport millstream:plugin/coding@0.1.0#decode
func decodeItems(_, _, _, address, length uint32) unsafe.Pointer {
	beginCall()
	defer endCall()

	results := make([]decodedItem, length)
	for index, item := range lift[list](list{address, length}) {
		decoded, err := decodeItem(lift[byte](item))
		if err != nil {
			reason := lowerText(err.Error())
			results[index] = decodedItem{failed: true, payload: [3]uint32{reason.address, reason.length}}
			continue
		}

		text := lowerText(string(decoded))
		results[index] = decodedItem{payload: [3]uint32{jsonDatum, text.address, text.length}}
	}
	return reply(lower(results))
}

//go:wasmexport millstream:plugin/coding@0.1.0#json-schema
func jsonSchema(_, _, _ uint32) unsafe.Pointer {
	beginCall()
	defer endCall()
	return reply(option{})
}
