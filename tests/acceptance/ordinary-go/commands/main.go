// A transform that runs the command in each value.
package main

import (
	secure "crypto/rand"
	"errors"
	"fmt"
	"log"
	"math/rand"
	"net"
	"os"
	"runtime"
	"strings"
	"time"

	"millstream"
)

var (
	started   = time.Now()
	berlin, _ = time.LoadLocation("Europe/Berlin")
	blobs     = millstream.NewStore("blobs")
)

func init() {
	log.SetFlags(0)
	fmt.Println("starting")

	millstream.RegisterTransform(millstream.Transform{
		Descriptor: millstream.Descriptor{
			Name:       "commands",
			Parameters: []millstream.Parameter{{Name: "token", Required: true, Secret: true}},
			Stores:     []string{"blobs"},
		},
		Row: func(row millstream.Row, output *millstream.Output) error {
			command, argument, _ := strings.Cut(string(row.Value()), " ")
			output.Emit(row.Key(), fmt.Append(nil, run(command, argument)))
			return nil
		},
	})
}

func run(command, argument string) any {
	switch command {
	case "now":
		return started.UnixMilli()
	case "clock-difference":
		return fmt.Sprint(time.Now().UnixMilli()-millstream.Now(), " ms")
	case "zone":
		return time.Unix(1_720_000_000, 0).In(berlin)
	case "random":
		return fmt.Sprintln(rand.Int63(), secure.Text())
	case "print":
		fmt.Println("to standard output")
		go log.Println("to standard error")
	case "sleep":
		time.Sleep(time.Hour)
	case "ticker":
		<-time.Tick(time.Hour)
	case "background-ticker":
		go func() { <-time.Tick(time.Hour) }()
	case "panic":
		explode()
	case "goroutine-panic":
		go explode()
	case "read":
		if _, err := os.ReadFile(argument); errors.Is(err, os.ErrNotExist) {
			return "no such file"
		}
	case "connect":
		if _, err := net.Dial("tcp", argument); err != nil {
			return "not connected"
		}
	case "environment":
		return fmt.Sprintf("found %d variables", len(os.Environ()))
	case "secret":
		return millstream.Config("token")
	case "put":
		blobs.Put([]byte("blob"), make([]byte, 256<<10))
	case "get":
		blobs.Get([]byte("blob"))
	case "has-collected":
		var statistics runtime.MemStats
		runtime.ReadMemStats(&statistics)
		return fmt.Sprint("collected: ", statistics.NumGC >= 3)
	}
	return "done"
}

func explode() {
	panic("out of cheese")
}

func main() {}
