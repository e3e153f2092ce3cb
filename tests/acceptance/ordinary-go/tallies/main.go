// An aggregator whose accumulator has a map with integer keys, and a set of structs.
package main

import (
	"strconv"

	"millstream"
)

type pair struct{ quotient, remainder int }

type tally struct {
	Distinct, Squares int
	counts            map[int]int
	pairs             map[pair]struct{}
}

func init() {
	millstream.RegisterAggregator(millstream.Aggregator[int, tally]{
		Descriptor: millstream.Descriptor{Name: "tallies"},
		Read:       func(row millstream.Row) (int, error) { return strconv.Atoi(string(row.Value())) },
		Begin:      func() tally { return tally{counts: map[int]int{}, pairs: map[pair]struct{}{}} },
		Fold:       fold,
	})
}

func fold(state tally, number int) tally {
	state.counts[number]++
	state.pairs[pair{number / 3, number % 3}] = struct{}{}

	state.Distinct = len(state.pairs)
	state.Squares = 0
	for _, count := range state.counts {
		state.Squares += count * count
	}
	return state
}

func main() {}
