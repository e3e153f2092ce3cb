package millstream

import (
	"encoding/json"
	"unsafe"

	"millstream/internal/stored"
)

// Aggregator aggregates rows in windows. The host manages windows, time and accumulators.
type Aggregator[Input, Accumulator any] struct {
	Descriptor
	// Read extracts a value from a row. An error rejects the row.
	Read func(row Row) (Input, error)
	// Begin returns the accumulator of an empty window. If it is nil, that is the zero value.
	Begin func() Accumulator
	Fold  func(accumulator Accumulator, input Input) Accumulator
	Merge func(left, right Accumulator) Accumulator
	// Fire emits a window's result. If it is nil, the result is the key and the accumulator, as JSON or from Encode.
	Fire func(firing Firing, accumulator Accumulator, output *Output)
	// If Encode and Decode are nil, the SDK stores all fields, also unexported ones, or fails with the field's name.
	Encode func(accumulator Accumulator) []byte
	Decode func(encoded []byte) Accumulator
}

// Firing is a request to emit one window's result. Times are milliseconds since 1970.
type Firing struct {
	Key        []byte
	Start, End int64
	// The greatest event time in the window.
	Timestamp int64
	Reason    Reason
}

// Reason says why a window emits a result.
type Reason uint8

const (
	// OnTime means that the window closed.
	OnTime Reason = iota
	// Early means that stream time has not reached the window's end.
	Early
	// Late means that the window is open although stream time has reached its end.
	Late
)

// Assign returns the key and the event time of a row. A row with a nil key is not added to any window. An error
// rejects the row.
type Assign func(row Row) (key []byte, timestamp int64, err error)

type pane struct {
	start, end  int64
	key         list
	accumulator option
	rows        list
	each        bool
}

type wireFiring struct {
	start, end       int64
	key, accumulator list
	timestamp        int64
	reason           Reason
}

var (
	accumulatePanes func(rows *batch, panes []pane) result
	mergePair       func(left, right []byte) []byte
	fireWindows     func(firings []wireFiring)
	assignRow       Assign
)

// RegisterAggregator makes the plugin a component of the world window-aggregator.
func RegisterAggregator[Input, Accumulator any](plugin Aggregator[Input, Accumulator]) {
	register("millstream-world:window-aggregator;", plugin.Descriptor)
	plugin.install()
}

// RegisterKeyedAggregator is like RegisterAggregator, for a plugin that replaces keys or event times.
func RegisterKeyedAggregator[Input, Accumulator any](assign Assign, plugin Aggregator[Input, Accumulator]) {
	register("millstream-world:keyed-aggregator;", plugin.Descriptor)
	assignRow = assign
	plugin.install()
}

func (plugin Aggregator[Input, Accumulator]) install() {
	if plugin.Begin == nil {
		plugin.Begin = func() (zero Accumulator) { return }
	}

	asResult := func(encoded []byte) []byte { return encoded }
	if plugin.Encode == nil && plugin.Decode == nil {
		plugin.Encode = func(accumulator Accumulator) []byte { return orTrap(stored.Encode(accumulator)) }
		asResult = func(encoded []byte) []byte { return orTrap(stored.Result[Accumulator](encoded)) }
	}
	// A plugin that has only its own Decode expects JSON.
	if plugin.Encode == nil {
		plugin.Encode = func(accumulator Accumulator) []byte { return orTrap(json.Marshal(accumulator)) }
	}
	if plugin.Decode == nil {
		plugin.Decode = func(encoded []byte) Accumulator { return orTrap(stored.Decode[Accumulator](encoded)) }
	}

	accumulatePanes = plugin.accumulate
	fireWindows = func(firings []wireFiring) { plugin.fire(firings, asResult) }
	mergePair = func(left, right []byte) []byte {
		return plugin.Encode(plugin.Merge(plugin.Decode(left), plugin.Decode(right)))
	}
}

func (plugin Aggregator[Input, Accumulator]) accumulate(rows *batch, panes []pane) result {
	// Rows outside every pane are not read. A row in several panes is read once.
	usable, inputs := make([]bool, rows.count()), make([]Input, rows.count())
	for _, pane := range panes {
		for _, index := range lift[uint32](pane.rows) {
			usable[index] = true
		}
	}
	rejections := rejecting(rows.count(), func(index int) (err error) {
		if usable[index] {
			inputs[index], err = plugin.Read(Row{rows, index})
			usable[index] = err == nil
		}
		return err
	})
	var accumulators []list
	for _, pane := range panes {
		var accumulator Accumulator
		if pane.accumulator.some {
			accumulator = plugin.Decode(liftOption(pane.accumulator))
		} else {
			accumulator = plugin.Begin()
		}
		// The host keeps nothing of a window whose rows were all rejected, and Begin need not be encodable.
		hasRows := pane.accumulator.some
		encode := func() []byte {
			if !hasRows {
				return nil
			}
			return plugin.Encode(accumulator)
		}
		for _, index := range lift[uint32](pane.rows) {
			if usable[index] {
				accumulator, hasRows = plugin.Fold(accumulator, inputs[index]), true
			}
			if pane.each {
				// Encode may return the accumulator's own memory, which the next Fold changes.
				accumulators = append(accumulators, lower(append([]byte(nil), encode()...)))
			}
		}
		if !pane.each {
			accumulators = append(accumulators, lower(encode()))
		}
	}
	return result{first: lower(accumulators), second: rejections}
}

func (plugin Aggregator[Input, Accumulator]) fire(firings []wireFiring, asResult func(encoded []byte) []byte) {
	output := &Output{}
	for index, it := range firings {
		output.origin = uint32(index)
		key, encoded := lift[byte](it.key), lift[byte](it.accumulator)
		if plugin.Fire == nil {
			output.Emit(key, asResult(encoded))
		} else {
			plugin.Fire(Firing{key, it.start, it.end, it.timestamp, it.reason}, plugin.Decode(encoded), output)
		}
	}
	output.flush()
}

func orTrap[T any](value T, err error) T {
	if err != nil {
		trap(err.Error())
	}
	return value
}

//go:wasmexport millstream:plugin/aggregation@0.1.0#accumulate
func accumulate(parameters unsafe.Pointer) unsafe.Pointer {
	beginCall()
	defer endCall()
	call := (*struct {
		rows  wireBatch
		panes list
	})(parameters)
	return reply(accumulatePanes(call.rows.lift(), lift[pane](call.panes)))
}

//go:wasmexport millstream:plugin/aggregation@0.1.0#merge
func merge(address, length uint32) unsafe.Pointer {
	beginCall()
	defer endCall()
	var merged []list
	for _, pair := range lift[[2]list](list{address, length}) {
		merged = append(merged, lower(mergePair(lift[byte](pair[0]), lift[byte](pair[1]))))
	}
	return reply(lower(merged))
}

//go:wasmexport millstream:plugin/aggregation@0.1.0#fire
func fire(address, length uint32) unsafe.Pointer {
	beginCall()
	defer endCall()
	fireWindows(lift[wireFiring](list{address, length}))
	return reply(result{})
}

// The parameters are the flattened record batch.
//
//go:wasmexport millstream:plugin/keying@0.1.0#assign
func assign(input, partition uint32, baseOffset int64, a, b, c, d, e, f, g, h, i, j, k, l uint32) unsafe.Pointer {
	beginCall()
	defer endCall()
	wire := wireBatch{input, partition, baseOffset, list{a, b}, list{c, d}, list{e, f}, list{g, h}, list{i, j}, list{k, l}}
	rows := wire.lift()
	var spans []uint32
	var timestamps []int64
	var keys arena
	rejections := rejecting(rows.count(), func(index int) error {
		key, timestamp, err := assignRow(Row{rows, index})
		if err != nil {
			key, timestamp = nil, rows.timestamps[index]
		}
		spans, timestamps = keys.add(spans, key), append(timestamps, timestamp)
		return err
	})
	return reply([4]list{lower(spans), lower(timestamps), lower(keys), rejections})
}
