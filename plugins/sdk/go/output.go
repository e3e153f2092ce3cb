package millstream

import "unsafe"

// Output collects the rows that a plugin writes and passes them to the host as columns. The rows of one output keep
// the order in which they were written.
type Output struct {
	// The row, match or firing that new rows derive from. It is null for timers.
	origin  uint32
	emitted columns
	// Input rows by output. These and emitted are never pending together, which keeps the order.
	forwarded []forwarded
}

// Record is a new row for Output.Write. A nil key or value is null.
type Record struct {
	// 0 is the output topic. The deployment's extra outputs follow.
	Output     int
	Key, Value []byte
	// Added after the headers that the row inherits.
	Headers []Header
	// If nil, the row inherits the timestamp of the current row, match or window.
	Timestamp *int64
}

type columns struct {
	outputs, origins, spans, headerIndex, headerSpans []uint32
	timestamps                                        []int64
	arena                                             arena
}

type forwarded struct {
	output int
	rows   []uint32
}

// Emit writes a new row to output 0. A nil key or value is null.
func (output *Output) Emit(key, value []byte) {
	output.Write(Record{Key: key, Value: value})
}

// Write writes a new row.
func (output *Output) Write(record Record) {
	output.flushForwarded()
	rows := &output.emitted
	// A column has a value for every row of a call to the host, or for none.
	if (record.Timestamp == nil) == (len(rows.timestamps) > 0) {
		output.flushEmitted()
	}
	if record.Timestamp != nil {
		rows.timestamps = append(rows.timestamps, *record.Timestamp)
	}
	if output.origin != null {
		rows.origins = append(rows.origins, output.origin)
	}
	rows.outputs = append(rows.outputs, uint32(record.Output))
	rows.spans = rows.arena.add(rows.arena.add(rows.spans, record.Key), record.Value)
	rows.headerIndex = append(rows.headerIndex, size(rows.headerSpans)/4)
	for _, header := range record.Headers {
		rows.headerSpans = rows.arena.add(rows.arena.add(rows.headerSpans, []byte(header.Name)), header.Value)
	}
}

// Forward writes an input row to output 0 without copying it. Only a transform can forward rows.
func (output *Output) Forward(row Row) {
	output.ForwardTo(0, row)
}

// ForwardTo writes an input row to an output without copying it. Only a transform can forward rows.
func (output *Output) ForwardTo(index int, row Row) {
	output.flushEmitted()
	for at := range output.forwarded {
		if pending := &output.forwarded[at]; pending.output == index {
			pending.rows = append(pending.rows, uint32(row.index))
			return
		}
	}
	output.forwarded = append(output.forwarded, forwarded{index, []uint32{uint32(row.index)}})
}

// Like rejecting, with an output whose rows derive from the index.
func writing(count int, handle func(index int, output *Output) error) list {
	output := &Output{}
	rejections := rejecting(count, func(index int) error {
		output.origin = uint32(index)
		return handle(index, output)
	})
	output.flush()
	return rejections
}

func (output *Output) flush() {
	output.flushEmitted()
	output.flushForwarded()
}

func (output *Output) flushEmitted() {
	if len(output.emitted.outputs) == 0 {
		return
	}
	rows := output.emitted
	output.emitted = columns{}
	var headerIndex []uint32
	if len(rows.headerSpans) > 0 {
		headerIndex = append(rows.headerIndex, size(rows.headerSpans)/4)
	}
	hostEmit(
		data(rows.outputs), size(rows.outputs), nil, 0, data(rows.timestamps), size(rows.timestamps),
		data(rows.origins), size(rows.origins), data(rows.spans), size(rows.spans),
		data(headerIndex), size(headerIndex), data(rows.headerSpans), size(rows.headerSpans),
		data(rows.arena), size(rows.arena),
	)
}

func (output *Output) flushForwarded() {
	for _, pending := range output.forwarded {
		hostForward(uint32(pending.output), data(pending.rows), size(pending.rows))
	}
	output.forwarded = nil
}

//go:wasmimport millstream:plugin/output@0.1.0 emit
func hostEmit(
	outputs unsafe.Pointer, _ uint32, partitions unsafe.Pointer, _ uint32, timestamps unsafe.Pointer, _ uint32,
	origins unsafe.Pointer, _ uint32, spans unsafe.Pointer, _ uint32,
	headerIndex unsafe.Pointer, _ uint32, headerSpans unsafe.Pointer, _ uint32, arena unsafe.Pointer, _ uint32,
)

//go:wasmimport millstream:plugin/output@0.1.0 forward
func hostForward(output uint32, rows unsafe.Pointer, _ uint32)
