// An aggregator whose accumulator JSON cannot hold.
package main

import (
	"math"
	"strconv"

	"millstream"
)

type cell struct{ tens int }

type average struct {
	Mean, Cells int
	Limit       float64
	sum         int
	count       any
	seen        map[cell]bool
	callback    func()
}

func init() {
	millstream.RegisterAggregator(millstream.Aggregator[int, average]{
		Descriptor: millstream.Descriptor{Name: "averages"},
		Read:       func(row millstream.Row) (int, error) { return strconv.Atoi(string(row.Value())) },
		Begin:      func() average { return average{Limit: math.Inf(1), count: 0, seen: map[cell]bool{}} },
		Fold:       fold,
	})
}

func fold(state average, number int) average {
	if number < 0 {
		state.callback = func() {}
	}

	state.sum += number
	state.count = state.count.(int) + 1
	state.seen[cell{number / 10}] = true

	state.Mean = state.sum / state.count.(int)
	state.Cells = len(state.seen)
	return state
}

func main() {}
