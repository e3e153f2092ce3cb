package main

import (
	"bytes"
	"errors"

	"millstream"
)

var (
	text        []byte
	routeOthers bool
)

func init() {
	millstream.RegisterTransform(millstream.Transform{
		Descriptor: millstream.Descriptor{
			Name: "route-by-text",
			Doc:  "Keeps the rows whose value contains a text.",
			Parameters: []millstream.Parameter{
				{Name: "text", Doc: "The text to look for.", Required: true},
				{Name: "others", Doc: "drop, or route to send other rows to output 1.", Default: "drop"},
			},
			Start: start,
		},
		Row: transform,
	})
}

func start() error {
	others := millstream.Config("others")
	if others != "drop" && others != "route" {
		return errors.New("others must be drop or route")
	}
	text, routeOthers = []byte(millstream.Config("text")), others == "route"
	return nil
}

func transform(row millstream.Row, output *millstream.Output) error {
	switch value := row.Value(); {
	case value == nil:
		return errors.New("the value is null")
	case bytes.Contains(value, text):
		output.Forward(row)
	case routeOthers:
		output.ForwardTo(1, row)
	}
	return nil
}

func main() {}
