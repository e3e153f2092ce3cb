package main

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"

	"millstream"
)

type reading struct {
	Sensor  uint16  `json:"sensor"`
	Degrees float64 `json:"degrees"`
}

func init() {
	millstream.RegisterSerde(millstream.Serde[any]{
		Descriptor: millstream.Descriptor{
			Name: "packed-reading",
			Doc:  "Stores a sensor's number and its temperature in 10 bytes.",
		},
		Encode: encode,
		Decode: decode,
	})
}

func encode(value any) ([]byte, error) {
	fields, _ := value.(map[string]any)
	sensor, hasSensor := number(fields["sensor"])
	degrees, hasDegrees := number(fields["degrees"])
	if !hasSensor || !hasDegrees || sensor != math.Trunc(sensor) || sensor < 0 || sensor > math.MaxUint16 {
		return nil, errors.New("expected a sensor from 0 to 65535 and degrees")
	}

	return binary.Append(nil, binary.BigEndian, reading{uint16(sensor), degrees})
}

func decode(encoded []byte) (any, error) {
	if len(encoded) != 10 {
		return nil, errors.New("expected 10 bytes")
	}

	var value reading
	_, err := binary.Decode(encoded, binary.BigEndian, &value)
	return value, err
}

func number(field any) (float64, bool) {
	digits, _ := field.(json.Number)
	value, err := digits.Float64()
	return value, err == nil
}

func main() {}
