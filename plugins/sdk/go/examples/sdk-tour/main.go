package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"millstream"
)

var store = millstream.NewStore("values")

func init() {
	millstream.RegisterTransform(millstream.Transform{
		Descriptor: millstream.Descriptor{
			Name:   "sdk-tour",
			Doc:    "Runs the command in each row's value. Each command shows one feature of the SDK.",
			Stores: []string{"values"},
		},
		Row:     transform,
		OnTimer: onTimer,
	})
}

func transform(row millstream.Row, output *millstream.Output) error {
	key := row.Key()
	command, argument, _ := strings.Cut(string(row.Value()), " ")
	number, _ := strconv.ParseInt(argument, 10, 64)
	millstream.Count("commands", 1)
	switch command {
	case "put":
		store.Put(key, []byte(argument))
	case "put-for-a-minute":
		store.PutWithTTL(key, []byte(argument), time.Minute)
	case "get":
		output.Emit(key, store.Get(key))
	case "add":
		output.Emit(key, fmt.Append(nil, store.Add(key, number)))
	case "remove":
		store.Remove(key)
	case "fill":
		for suffix := range number {
			store.Put(fmt.Appendf(nil, "%s%d", key, suffix), nil)
		}
	case "scan":
		scan(key, argument, output)
	case "remind":
		millstream.SetTimer(millstream.EventTime, row.Timestamp()+number, key, "reminder")
	case "alarm":
		millstream.SetTimer(millstream.WallClock, millstream.Now()+number, key, "alarm")
	case "cancel":
		millstream.CancelTimer(millstream.EventTime, key, "reminder")
	case "copy":
		headers := []millstream.Header{{Name: "copy", Value: []byte(argument)}, {Name: "empty"}}
		later := row.Timestamp() + 1
		output.Emit(nil, []byte("first"))
		output.Write(millstream.Record{Key: key, Value: []byte{}, Headers: headers})
		output.Write(millstream.Record{Output: 1, Key: key, Value: []byte(argument), Timestamp: &later})
		output.Forward(row)
		output.Emit(key, nil)
	case "inspect":
		text := fmt.Appendf(nil, "%d %d %d %d", row.Input(), row.Partition(), row.Offset(), row.Timestamp())
		for _, header := range row.Headers() {
			text = fmt.Appendf(text, " %s=%s", header.Name, header.Value)
		}
		millstream.Log(millstream.Info, fmt.Sprint("the seed is ", millstream.Seed()))
		output.Emit(key, text)
	default:
		output.Emit(key, []byte("dropped with the row"))
		return fmt.Errorf("unknown command %s", command)
	}
	return nil
}

func scan(start []byte, argument string, output *millstream.Output) {
	var end, lastKey, lastValue []byte
	if argument != "" {
		end = []byte(argument)
	}
	count := 0
	for lastKey, lastValue = range store.Scan(start, end) {
		count++
	}
	output.Emit(start, fmt.Append(nil, count))
	if count > 0 {
		output.Emit(lastKey, lastValue)
	}
}

func onTimer(timer millstream.Timer, output *millstream.Output) {
	if timer.Tag == "reminder" {
		value := fmt.Append(nil, "reminder ", timer.At)
		output.Write(millstream.Record{Key: timer.Key, Value: value, Timestamp: &timer.At})
	} else if timer.Clock == millstream.WallClock {
		output.Emit(timer.Key, []byte("wall-clock"))
	}
}

func main() {}
