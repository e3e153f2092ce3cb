package main

import (
	"encoding/json"
	"fmt"

	"millstream"
)

func init() {
	millstream.RegisterJoiner(millstream.Joiner{
		Descriptor: millstream.Descriptor{Name: "json-pairs", Doc: "Joins two JSON values into the array [left,right]."},
		Join:       join,
	})
}

func join(left, right *millstream.Row, output *millstream.Output) error {
	var key []byte
	var pair [2]json.RawMessage
	for side, row := range []*millstream.Row{left, right} {
		if row == nil {
			continue
		}
		if key == nil {
			key = row.Key()
		}
		pair[side] = row.Value()
	}
	value, err := json.Marshal(pair)
	if err != nil {
		return fmt.Errorf("a value is not JSON: %w", err)
	}
	output.Emit(key, value)
	return nil
}

func main() {}
