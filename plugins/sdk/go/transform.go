package millstream

import "unsafe"

// Transform filters, maps and routes rows one at a time.
type Transform struct {
	Descriptor
	// Row writes any number of rows. An error rejects the row. Its output and its changes to stores and
	// timers are dropped.
	Row func(row Row, output *Output) error
	// OnTimer is called when a timer from SetTimer is due. It can be nil.
	OnTimer func(timer Timer, output *Output)
}

// Clock is the time that a timer waits for.
type Clock uint32

// The clocks of timers.
const (
	EventTime Clock = iota
	WallClock
)

// Timer is identified by its clock, key and tag.
type Timer struct {
	Clock Clock
	// Milliseconds since 1970.
	At  int64
	Key []byte
	Tag string
}

// The exports call the plugin through variables. The linker then drops the imports of other plugin kinds.
var (
	processRows func(rows *batch) list
	fireTimers  func(fired []wireTimer)
)

type wireTimer struct {
	clock    uint8
	at       int64
	key, tag list
}

// RegisterTransform makes the plugin a component of the world processor.
func RegisterTransform(plugin Transform) {
	register("millstream-world:processor;", plugin.Descriptor)
	processRows = func(rows *batch) list {
		return writing(rows.count(), func(index int, output *Output) error {
			return plugin.Row(Row{rows, index}, output)
		})
	}
	fireTimers = func(fired []wireTimer) {
		if plugin.OnTimer == nil {
			return
		}
		output := &Output{origin: null}
		for _, timer := range fired {
			plugin.OnTimer(Timer{Clock(timer.clock), timer.at, lift[byte](timer.key), liftText(timer.tag)}, output)
		}
		output.flush()
	}
}

// SetTimer schedules Transform.OnTimer. It replaces a timer with the same clock, key and tag.
func SetTimer(clock Clock, at int64, key []byte, tag string) {
	text := utf8(tag)
	hostSetTimer(clock, at, data(key), size(key), data(text), size(text))
}

// CancelTimer cancels a timer if it exists.
func CancelTimer(clock Clock, key []byte, tag string) {
	text := utf8(tag)
	hostCancelTimer(clock, data(key), size(key), data(text), size(text))
}

// The parameters are the flattened record batch.
//
//go:wasmexport millstream:plugin/processing@0.1.0#process
func process(input, partition uint32, baseOffset int64, a, b, c, d, e, f, g, h, i, j, k, l uint32) unsafe.Pointer {
	beginCall()
	defer endCall()
	rows := wireBatch{input, partition, baseOffset, list{a, b}, list{c, d}, list{e, f}, list{g, h}, list{i, j}, list{k, l}}
	return reply(result{first: processRows(rows.lift())})
}

//go:wasmexport millstream:plugin/processing@0.1.0#on-timers
func onTimers(address, length uint32) unsafe.Pointer {
	beginCall()
	defer endCall()
	fireTimers(lift[wireTimer](list{address, length}))
	return reply(result{})
}

//go:wasmimport millstream:plugin/timers@0.1.0 set
func hostSetTimer(clock Clock, at int64, key unsafe.Pointer, _ uint32, tag unsafe.Pointer, _ uint32)

//go:wasmimport millstream:plugin/timers@0.1.0 cancel
func hostCancelTimer(clock Clock, key unsafe.Pointer, _ uint32, tag unsafe.Pointer, _ uint32)
