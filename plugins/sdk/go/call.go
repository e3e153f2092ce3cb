package millstream

// This file has what every export does before and after it calls the plugin.

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

const (
	framesMax = 32
	// How often other goroutines get a turn at the end of a call.
	yieldsMax = 64
)

var hasReportedGoroutine bool

func beginCall() {
	replies = release(replies, 0)
}

func endCall() {
	arguments = release(arguments, 0)
	if cause := recover(); cause != nil {
		trap(fmt.Sprintf("panic: %v%s", cause, pluginFrames()))
	}

	finishGoroutines()
}

// Nothing preempts a goroutine in WebAssembly. Without a turn here, the others would print or panic in a later call.
func finishGoroutines() {
	for range yieldsMax {
		runtime.Gosched()
		if runtime.NumGoroutine() == 1 || hasReportedGoroutine {
			return
		}
	}

	hasReportedGoroutine = true
	Log(Error, "a goroutine is still waiting, but goroutines and tickers do not run between calls; "+
		"a transform can set a timer instead")
}

// The host reports the last logged error as the reason.
func trap(reason string) {
	Log(Error, reason)
	os.Exit(1)
}

// The callers, one per line, without the runtime and the SDK.
func pluginFrames() string {
	counters := make([]uintptr, framesMax)
	frames := runtime.CallersFrames(counters[:runtime.Callers(0, counters)])

	var text strings.Builder
	for hasMore := true; hasMore; {
		var frame runtime.Frame
		frame, hasMore = frames.Next()

		path, _, isGo := strings.Cut(frame.Function, ".")
		if isGo && path != "runtime" && path != "millstream" && !strings.HasPrefix(path, "millstream:") {
			fmt.Fprintf(&text, "\n    at %s (%s:%d)", frame.Function, frame.File, frame.Line)
		}
	}
	return text.String()
}
