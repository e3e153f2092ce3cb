// Uses the generated Go client: go run client.go BASE_URL NEW_TOPIC.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"reflect"

	"example/millstream"
)

func main() {
	ctx := context.Background()
	client := must(millstream.NewClientWithResponses(os.Args[1]))
	topic := os.Args[2]

	created := must(client.CreateTopicWithResponse(ctx, nil, millstream.CreateTopic{Name: topic, Partitions: new(int32(1))}))
	expect(topic, created.JSON201.Name)

	value := map[string]any{"city": "Rome"}
	records := []millstream.NewRecord{{Key: "k", Value: value}, {Key: "k", Value: nil}}
	written := must(client.ProduceWithResponse(ctx, topic, nil, millstream.Produce{Records: records}))
	expect(1, *written.JSON200.Offsets[1].Offset)

	read := must(client.ConsumeWithResponse(ctx, topic, &millstream.ConsumeParams{From: new("earliest")}))
	expect[any](value, read.JSON200.Records[0].Value)
	expect(nil, read.JSON200.Records[1].Value)

	poll := millstream.ConsumerPoll{Topics: []string{topic}, Wait: new(int64(30000))}
	polled := must(client.PollConsumerWithResponse(ctx, topic, "worker-1", poll))
	expect(2, len(polled.JSON200.Records))
	commit := millstream.ConsumerCommit{Offsets: &polled.JSON200.Offsets}
	committed := must(client.CommitConsumerWithResponse(ctx, topic, "worker-1", commit))
	expect(2, committed.JSON200.Offsets[0].Offset)
	must(client.DeleteConsumerWithResponse(ctx, topic, "worker-1"))

	rows := must(os.Open("rows.csv.gz"))
	loaded := must(client.IngestWithBodyWithResponse(ctx, topic, &millstream.IngestParams{Key: new("id")}, "text/csv", rows))
	expect(1, loaded.JSON200.Written)
	latest := must(client.ReadLatestRecordWithResponse(ctx, topic, &millstream.ReadLatestRecordParams{Key: "c"}))
	expect[any](map[string]any{"id": "c", "city": "Oslo"}, latest.JSON200.Value)

	uploaded := must(client.UploadModuleWithBodyWithResponse(ctx, "application/wasm", must(os.Open("module.wasm"))))
	fmt.Println(uploaded.JSON201.Sha256)

	must(client.DeleteTopicWithResponse(ctx, topic))
	deleted := must(client.DescribeTopicWithResponse(ctx, topic))
	expect("unknown_topic_or_partition", deleted.ApplicationproblemJSONDefault.Code)
}

func must[T any](result T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return result
}

func expect[T any](expected, found T) {
	if !reflect.DeepEqual(expected, found) {
		log.Panicf("expected %v, found %v", expected, found)
	}
}
