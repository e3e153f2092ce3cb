package main

import (
	"encoding/json"
	"fmt"

	"millstream"
)

type total struct {
	Count int64   `json:"count"`
	Sum   float64 `json:"sum"`
}

func init() {
	millstream.RegisterAggregator(millstream.Aggregator[float64, total]{
		Descriptor: millstream.Descriptor{
			Name:       "sum-field",
			Doc:        "Counts the rows of a window and sums a JSON field.",
			Parameters: []millstream.Parameter{{Name: "field", Doc: "The field to sum.", Default: "amount"}},
		},
		Read:  read,
		Begin: func() total { return total{} },
		Fold:  func(before total, amount float64) total { return total{before.Count + 1, before.Sum + amount} },
		Merge: func(left, right total) total { return total{left.Count + right.Count, left.Sum + right.Sum} },
	})
}

func read(row millstream.Row) (float64, error) {
	var value map[string]any
	if err := json.Unmarshal(row.Value(), &value); err != nil {
		return 0, fmt.Errorf("the value is not JSON: %w", err)
	}
	field := millstream.Config("field")
	amount, isNumber := value[field].(float64)
	if !isNumber {
		return 0, fmt.Errorf("the field %s is not a number", field)
	}
	return amount, nil
}

func main() {}
