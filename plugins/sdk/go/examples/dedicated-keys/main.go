package main

import (
	"errors"
	"hash/crc32"
	"slices"
	"strings"

	"millstream"
)

var keys []string

func init() {
	millstream.RegisterPartitioner(millstream.Partitioner{
		Descriptor: millstream.Descriptor{
			Name:       "dedicated-keys",
			Doc:        "Gives chosen keys a partition of their own, and spreads other keys over the rest.",
			Parameters: []millstream.Parameter{{Name: "keys", Doc: "Comma-separated keys.", Required: true}},
			Start:      start,
		},
		Partition: partition,
	})
}

func start() error {
	for key := range strings.SplitSeq(millstream.Config("keys"), ",") {
		if key = strings.TrimSpace(key); key != "" {
			keys = append(keys, key)
		}
	}
	return nil
}

func partition(row millstream.Row, partitionCount int) (int, error) {
	shared := partitionCount - len(keys)
	if shared <= 0 {
		return 0, errors.New("the topic needs more partitions than there are dedicated keys")
	}

	if index := slices.Index(keys, string(row.Key())); index >= 0 {
		return index, nil
	}
	return len(keys) + int(crc32.ChecksumIEEE(row.Key()))%shared, nil
}

func main() {}
