package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"millstream"
)

func init() {
	millstream.RegisterValidator(millstream.Validator{
		Descriptor: millstream.Descriptor{
			Name:       "required-fields",
			Doc:        "Rejects records whose value is not a JSON object with the required fields.",
			Parameters: []millstream.Parameter{{Name: "fields", Doc: "Comma-separated field names.", Required: true}},
		},
		Validate: validate,
	})
}

func validate(_ string, row millstream.Row) error {
	// Tombstones pass.
	if row.Value() == nil {
		return nil
	}
	var value map[string]json.RawMessage
	if json.Unmarshal(row.Value(), &value) != nil || value == nil {
		return errors.New("the value is not a JSON object")
	}
	for name := range strings.SplitSeq(millstream.Config("fields"), ",") {
		if name = strings.TrimSpace(name); name != "" && value[name] == nil {
			return fmt.Errorf("the field %q is missing", name)
		}
	}
	return nil
}

func main() {}
