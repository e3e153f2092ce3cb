// The loads that the chaos test and the benchmarks run: go-client LOAD BOOTSTRAP ARGUMENT...
// A load prints one JSON object per line, and panics on an error that it does not expect.

package main

import (
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var loads = map[string]func(arguments []string){
	"chaos": chaosLoad, "join": joinLoad, "idle": idleLoad, "queue": queueLoad, "spread": spreadLoad,
}

var (
	loadOptions []kgo.Opt
	loadStart   = time.Now()
	outputLock  sync.Mutex
)

type fields map[string]any

// runLoad returns false if the arguments name no load.
func runLoad(arguments []string) bool {
	if len(arguments) < 2 || loads[arguments[0]] == nil {
		return false
	}
	loadOptions = []kgo.Opt{kgo.SeedBrokers(strings.Split(arguments[1], ",")...), kgo.DisableClientMetrics()}
	loads[arguments[0]](arguments[2:])
	return true
}

func loadClient(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, loadOptions...)...))
}

// emit adds `time`, the seconds since the start. It never decreases from one line to the next.
func emit(kind string, event fields) {
	outputLock.Lock()
	defer outputLock.Unlock()
	event["kind"], event["time"] = kind, sinceStart(time.Now())
	succeed(json.NewEncoder(os.Stdout).Encode(event))
}

func sinceStart(at time.Time) float64 { return at.Sub(loadStart).Seconds() }

func integer(text string) int { return must(strconv.Atoi(text)) }

func must[T any](value T, err error) T {
	succeed(err)
	return value
}

func succeed(err error) {
	if err != nil {
		panic(err)
	}
}
