package main

import (
	"encoding/json"
	"errors"
	"fmt"

	"millstream"
)

func init() {
	millstream.RegisterKeyedAggregator(assign, millstream.Aggregator[int64, int64]{
		Descriptor: millstream.Descriptor{
			Name: "page-views",
			Doc:  "Counts views per page. The key and the event time come from the JSON fields page and time.",
		},
		Read:  func(millstream.Row) (int64, error) { return 1, nil },
		Fold:  func(views, more int64) int64 { return views + more },
		Merge: func(left, right int64) int64 { return left + right },
		Fire: func(firing millstream.Firing, views int64, output *millstream.Output) {
			output.Emit(firing.Key, fmt.Appendf(nil, `{"from":%d,"to":%d,"views":%d}`, firing.Start, firing.End, views))
		},
	})
}

func assign(row millstream.Row) ([]byte, int64, error) {
	var view struct {
		Page *string
		Time *int64
	}
	if json.Unmarshal(row.Value(), &view) != nil || view.Page == nil || view.Time == nil {
		return nil, 0, errors.New("the value needs a page and a time")
	}
	return []byte(*view.Page), *view.Time, nil
}

func main() {}
