// The loads of tests/bench/groups.py, which reads the broker's CPU time at each line.

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	benchLimit         = 10 * time.Minute
	topicPartitionsMax = 1000
	// Kafka computes at most one assignment in this time.
	assignmentInterval = time.Second
	// A larger fetch request lists partitions, which an idle session does not need.
	idleFetchBytesMax = 100
	// The defaults of the Java client.
	fetchWait  = 500 * time.Millisecond
	batchBytes = 16384
)

func sample(name string, work func()) {
	emit("begin", fields{})
	work()
	emit(name, fields{})
}

func await(what string, pause time.Duration, holds func() bool) {
	for !holds() {
		if time.Since(loadStart) > benchLimit {
			panic("timed out waiting until " + what)
		}
		time.Sleep(pause)
	}
}

func benchTopics(partitions int) (topics []string) {
	admin, ctx := kadm.NewClient(loadClient(kgo.MetadataMinAge(askAgain))), context.Background()
	defer admin.Close()
	for ; partitions > 0; partitions -= topicPartitionsMax {
		topic, size := uniqueName("bench"), min(partitions, topicPartitionsMax)
		must(admin.CreateTopic(ctx, int32(size), 1, nil, topic))
		await("the partitions have leaders", fetchWait, func() bool {
			ends, err := admin.ListEndOffsets(ctx, topic)
			return err == nil && ends.Error() == nil && len(ends[topic]) == size
		})
		topics = append(topics, topic)
	}
	return topics
}

// joinLoad takes MEMBERS PARTITIONS ROUNDS. A join ends when every partition has an owner and the group is balanced.
func joinLoad(arguments []string) {
	members, partitions, rounds := integer(arguments[0]), integer(arguments[1]), integer(arguments[2])
	topics, owned := benchTopics(partitions), make([]atomic.Int64, members+1)
	join := func(member int) *kgo.Client {
		count := func(sign int) func(context.Context, *kgo.Client, map[string][]int32) {
			return func(_ context.Context, _ *kgo.Client, changed map[string][]int32) {
				for _, indexes := range changed {
					owned[member].Add(int64(sign * len(indexes)))
				}
			}
		}
		return loadClient(kgo.ConsumerGroup("join"), kgo.ServerSideBalancer(), kgo.ConsumeTopics(topics...),
			kgo.OnPartitionsAssigned(count(1)), kgo.OnPartitionsRevoked(count(-1)), kgo.OnPartitionsLost(count(-1)))
	}
	balance := func(size int) {
		await("the group is balanced", time.Millisecond, func() bool {
			sum, least := 0, partitions
			for member := range size {
				count := int(owned[member].Load())
				sum, least = sum+count, min(least, count)
			}
			return sum == partitions && least == partitions/size
		})
	}
	for member := range members {
		join(member)
	}
	for range rounds {
		balance(members)
		time.Sleep(assignmentInterval + rand.N(assignmentInterval))
		var client *kgo.Client
		sample("join", func() {
			client = join(members)
			balance(members + 1)
		})
		// The client would fall back to the classic protocol without an error.
		succeed(must(kadm.NewClient(client).DescribeConsumerGroups(context.Background(), "join")).Error())
		client.Close()
	}
}

// idleFetches counts the fetch requests since the last one that listed partitions.
type idleFetches struct{ atomic.Int64 }

func (f *idleFetches) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		if f.Add(1); bytes > idleFetchBytesMax {
			f.Store(0)
		}
	}
}

// idleLoad takes PARTITIONS SECONDS. Its first consumer fetches 50 times as often, to warm up the broker.
func idleLoad(arguments []string) {
	topics, duration := benchTopics(integer(arguments[0])), time.Duration(integer(arguments[1]))*time.Second
	consume := func(name string, wait, duration time.Duration) {
		var fetches idleFetches
		client := loadClient(kgo.ConsumeTopics(topics...), kgo.FetchMaxWait(wait), kgo.WithHooks(&fetches))
		defer client.Close()
		go client.PollFetches(context.Background())
		await("the consumer has a fetch session", askAgain, func() bool { return fetches.Load() > 2 })
		sample(name, func() { time.Sleep(duration) })
		if wait == fetchWait && fetches.Load() < int64(duration/wait/2) {
			panic("the consumer did not keep fetching in its session")
		}
	}
	consume("warm-up", fetchWait/50, duration/2)
	consume("idle", fetchWait, duration)
	sample("alone", func() { time.Sleep(duration / 2) })
}

// queueLoad takes WORKERS RECORDS RECORD-BYTES ROUNDS. In each round, a new share group accepts all records.
func queueLoad(arguments []string) {
	workers, records, value := integer(arguments[0]), integer(arguments[1]), make([]byte, integer(arguments[2]))
	ctx, cancel := context.WithTimeout(context.Background(), benchLimit)
	defer cancel()
	topic := benchTopics(workers)[0]
	producer := loadClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(batchBytes),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for index := range records {
		record := &kgo.Record{Topic: topic, Partition: int32(index % workers), Value: value}
		producer.Produce(ctx, record, func(_ *kgo.Record, err error) { succeed(err) })
	}
	succeed(producer.Flush(ctx))
	for round := range integer(arguments[3]) {
		group := fmt.Sprint("queue-", round)
		request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
		}}}
		succeed(kerr.ErrorForCode(must(request.RequestWith(ctx, producer)).Resources[0].ErrorCode))
		drainQueue(ctx, topic, group, workers, records)
	}
}

func drainQueue(ctx context.Context, topic, group string, workers, records int) {
	clients := make([]*kgo.Client, workers)
	for index := range clients {
		clients[index] = loadClient(kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(askAgain),
			kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { succeed(results.Error()) }))
		defer clients[index].Close()
	}
	await("each worker has one partition", fetchWait, func() bool {
		request, ready := kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}, 0
		if response, err := request.RequestWith(ctx, clients[0]); err == nil {
			for _, member := range response.Groups[0].Members {
				if assigned := member.Assignment.TopicPartitions; len(assigned) == 1 && len(assigned[0].Partitions) == 1 {
					ready++
				}
			}
		}
		return ready == workers
	})
	polling, finish := context.WithCancel(ctx)
	defer finish()
	var distinct atomic.Int64
	seen := make([]atomic.Bool, records)
	sample("queue", func() {
		var running sync.WaitGroup
		for _, client := range clients {
			running.Go(func() {
				for polling.Err() == nil {
					for record := range client.PollFetches(polling).RecordsAll() {
						if !seen[int(record.Offset)*workers+int(record.Partition)].Swap(true) && distinct.Add(1) == int64(records) {
							finish()
						}
					}
					client.MarkAcks(kgo.AckAccept)
				}
				succeed(client.FlushAcks(ctx))
			})
		}
		running.Wait()
		succeed(ctx.Err())
	})
}
