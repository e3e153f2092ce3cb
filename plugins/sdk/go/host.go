package millstream

import "unsafe"

// Level is the severity of a log message.
type Level uint32

// If a call traps, its last message of the level Error is reported as the reason.
const (
	Trace Level = iota
	Debug
	Info
	Warn
	Error
)

// Log logs a message. The host limits the bytes logged per second.
func Log(level Level, message string) {
	text := utf8(message)
	hostLog(level, data(text), size(text), nil, 0)
}

// Count adds to a counter metric.
func Count(name string, delta uint64) {
	text := utf8(name)
	hostCount(data(text), size(text), delta, nil, 0)
}

// Now returns the wall-clock time in milliseconds since 1970. Results that depend on it change when rows are
// reprocessed.
//
//go:wasmimport millstream:plugin/context@0.1.0 now
func Now() int64

// Seed returns a random seed that is the same for the same task and rows.
//
//go:wasmimport millstream:plugin/context@0.1.0 seed
func Seed() uint64

func configured(name string) (value string, found bool) {
	text := utf8(name)
	allocating(func() { hostConfig(data(text), size(text), unsafe.Pointer(&returned)) })
	return string(liftOption(returned)), returned.some
}

//go:wasmimport millstream:plugin/context@0.1.0 config
func hostConfig(name unsafe.Pointer, _ uint32, result unsafe.Pointer)

//go:wasmimport millstream:plugin/log@0.1.0 log
func hostLog(level Level, message unsafe.Pointer, _ uint32, fields unsafe.Pointer, _ uint32)

//go:wasmimport millstream:plugin/metrics@0.1.0 count
func hostCount(name unsafe.Pointer, _ uint32, delta uint64, labels unsafe.Pointer, _ uint32)
