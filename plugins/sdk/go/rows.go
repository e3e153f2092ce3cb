package millstream

import "math"

// The span length that represents null, and the row index that represents no row.
const null = math.MaxUint32

// Row is one row of a columnar batch.
type Row struct {
	batch *batch
	index int
}

// Header is a record header. A nil value is null.
type Header struct {
	Name  string
	Value []byte
}

// Key returns nil for a null key.
func (row Row) Key() []byte {
	return row.batch.part(row.batch.spans, 4*row.index)
}

// Value returns nil for a null value.
func (row Row) Value() []byte {
	return row.batch.part(row.batch.spans, 4*row.index+2)
}

// Timestamp returns milliseconds since 1970.
func (row Row) Timestamp() int64 {
	return row.batch.timestamps[row.index]
}

// Offset returns the row's offset in its partition.
func (row Row) Offset() int64 {
	return row.batch.baseOffset + int64(row.batch.offsetDeltas[row.index])
}

// Partition returns the row's partition.
func (row Row) Partition() int {
	return int(row.batch.partition)
}

// Input returns the index of the row's topic among the processor's inputs.
func (row Row) Input() int {
	return int(row.batch.input)
}

// Headers returns the headers in order.
func (row Row) Headers() []Header {
	rows := row.batch
	if len(rows.headerIndex) == 0 {
		return nil
	}
	var headers []Header
	for at := 4 * int(rows.headerIndex[row.index]); at < 4*int(rows.headerIndex[row.index+1]); at += 4 {
		headers = append(headers, Header{string(rows.part(rows.headerSpans, at)), rows.part(rows.headerSpans, at+2)})
	}
	return headers
}

// The WIT record batch in memory.
type wireBatch struct {
	input, partition                                                 uint32
	baseOffset                                                       int64
	offsetDeltas, timestamps, spans, headerIndex, headerSpans, arena list
}

type batch struct {
	input, partition                              uint32
	baseOffset                                    int64
	offsetDeltas, spans, headerIndex, headerSpans []uint32
	timestamps                                    []int64
	arena                                         []byte
}

func (wire wireBatch) lift() *batch {
	return &batch{
		input: wire.input, partition: wire.partition, baseOffset: wire.baseOffset,
		offsetDeltas: lift[uint32](wire.offsetDeltas),
		timestamps:   lift[int64](wire.timestamps),
		spans:        lift[uint32](wire.spans),
		headerIndex:  lift[uint32](wire.headerIndex),
		headerSpans:  lift[uint32](wire.headerSpans),
		arena:        lift[byte](wire.arena),
	}
}

func (rows *batch) count() int {
	return len(rows.offsetDeltas)
}

// The capacity is limited, so that appending to the result cannot overwrite the next row.
func (rows *batch) part(spans []uint32, at int) []byte {
	position, length := spans[at], spans[at+1]
	if length == null {
		return nil
	}
	return rows.arena[position : position+length : position+length]
}

// Collects the bytes that spans refer to.
type arena []byte

// Appends a part and returns spans with its span added.
func (bytes *arena) add(spans []uint32, part []byte) []uint32 {
	if part == nil {
		return append(spans, 0, null)
	}
	spans = append(spans, size(*bytes), size(part))
	*bytes = append(*bytes, part...)
	return spans
}
