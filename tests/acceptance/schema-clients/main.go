// Writes or reads trips with franz-go's registry client. ../schema-clients.py describes the arguments.
package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type trip struct {
	ID    string `json:"id" avro:"id"`
	Seats int    `json:"seats" avro:"seats"`
	Stops []struct {
		Zone string `json:"zone" avro:"zone"`
	} `json:"stops" avro:"stops"`
}

var job struct {
	Bootstrap, URL, Topic, Schema string
	Format                        sr.SchemaType
	Value                         *trip
	Count                         int
}

var (
	ctx      = context.Background()
	header   sr.ConfluentHeader
	registry *sr.Client
)

func main() {
	check(json.Unmarshal([]byte(os.Args[1]), &job))
	registry = must(sr.NewClient(sr.URLs(job.URL)))
	kafka := must(kgo.NewClient(kgo.SeedBrokers(job.Bootstrap), kgo.ConsumeTopics(job.Topic)))
	defer kafka.Close()
	if job.Value != nil {
		created := must(registry.CreateSchema(ctx, job.Topic+"-value", sr.Schema{Schema: job.Schema, Type: job.Format}))
		check(kafka.ProduceSync(ctx, &kgo.Record{Topic: job.Topic, Value: encode(created)}).FirstErr())
	}
	for job.Count > 0 {
		fetches := kafka.PollRecords(ctx, job.Count)
		check(fetches.Err())
		for _, record := range fetches.Records() {
			fmt.Println(string(decode(record.Value)))
			job.Count--
		}
	}
}

func encode(schema sr.SubjectSchema) []byte {
	payload, index := must(json.Marshal(job.Value)), []int(nil)
	switch schema.Type {
	case sr.TypeAvro:
		payload = must(avro.Marshal(avro.MustParse(schema.Schema.Schema), job.Value))
	case sr.TypeProtobuf:
		message := newMessage(schema.ID, 0)
		check(protojson.Unmarshal(payload, message))
		payload, index = must(proto.Marshal(message)), []int{0}
	}
	return append(must(header.AppendEncode(nil, schema.ID, index)), payload...)
}

// Returns JSON.
func decode(data []byte) []byte {
	id, payload, err := header.DecodeID(data)
	check(err)
	switch schema := must(registry.SchemaByID(ctx, id)); schema.Type {
	case sr.TypeAvro:
		var value trip
		check(avro.Unmarshal(avro.MustParse(schema.Schema), payload, &value))
		return must(json.Marshal(value))
	case sr.TypeProtobuf:
		index, payload, err := header.DecodeIndex(payload, 1)
		check(err)
		message := newMessage(id, index[0])
		check(proto.Unmarshal(payload, message))
		return must(protojson.Marshal(message))
	}
	return payload
}

// Builds a message from the descriptor that the registry compiles.
func newMessage(id, index int) proto.Message {
	serialized := must(registry.SchemaByID(sr.WithParams(ctx, sr.Format("serialized")), id))
	var file descriptorpb.FileDescriptorProto
	check(proto.Unmarshal(must(base64.StdEncoding.DecodeString(serialized.Schema)), &file))
	return dynamicpb.NewMessage(must(protodesc.NewFile(&file, nil)).Messages().Get(index))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}
