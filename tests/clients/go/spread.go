// The load of tests/bench/spread.py. It writes prepared requests, because a thousand clients would leave the broker no CPU time.

package main

import (
	"bufio"
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// The last version whose response header is only the correlation ID.
	spreadVersion                    = 8
	spreadRecords, spreadRecordBytes = 10, 100
	// Where a batch's length and its checksum end. Each covers the rest of the batch.
	batchLengthEnd, batchChecksumEnd = 12, 21
)

// spreadLoad takes CONNECTIONS PARTITIONS SECONDS..., and takes a sample for each duration.
// Each connection has one request in flight, with acks=all and a batch for each of its partitions.
// Connections share a partition only if there are too few.
func spreadLoad(arguments []string) {
	connections, partitions := integer(arguments[0]), integer(arguments[1])
	topic, batch := benchTopics(partitions)[0], plainBatch()
	var senders []func() int
	for index := range connections {
		data := kmsg.ProduceRequestTopic{Topic: topic}
		for partition := index % partitions; partition < partitions; partition += connections {
			data.Partitions = append(data.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(partition), Records: batch})
		}
		senders = append(senders, connectSender(data))
	}
	for _, seconds := range arguments[2:] {
		var records atomic.Int64
		var running sync.WaitGroup
		end := time.Now().Add(time.Duration(integer(seconds)) * time.Second)
		emit("begin", fields{})
		for _, send := range senders {
			running.Go(func() {
				for time.Now().Before(end) {
					records.Add(int64(send()))
				}
			})
		}
		running.Wait()
		emit("spread", fields{"records": records.Load()})
	}
}

// connectSender returns a function that sends the request once, and returns the number of acknowledged records.
func connectSender(data kmsg.ProduceRequestTopic) func() int {
	request := kmsg.ProduceRequest{Version: spreadVersion, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{data}}
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("spread")).AppendRequest(nil, &request, 0)
	connection := must(net.Dial("tcp", os.Args[2]))
	succeed(connection.SetDeadline(loadStart.Add(benchLimit)))
	reader := bufio.NewReader(connection)
	return func() int {
		must(connection.Write(frame))
		received := make([]byte, 4+binary.BigEndian.Uint32(must(reader.Peek(4))))
		must(io.ReadFull(reader, received))
		response := kmsg.ProduceResponse{Version: spreadVersion}
		succeed(response.ReadFrom(received[8:]))
		for _, partition := range response.Topics[0].Partitions {
			succeed(kerr.ErrorForCode(partition.ErrorCode))
		}
		return len(response.Topics[0].Partitions) * spreadRecords
	}
}

func plainBatch() []byte {
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		Magic: 2, LastOffsetDelta: spreadRecords - 1, NumRecords: spreadRecords, FirstTimestamp: now, MaxTimestamp: now,
		PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for index := range int32(spreadRecords) {
		record := kmsg.Record{OffsetDelta: index, Value: make([]byte, spreadRecordBytes)}
		// A length of zero takes one byte.
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		batch.Records = record.AppendTo(batch.Records)
	}
	bytes := batch.AppendTo(nil)
	batch.Length = int32(len(bytes) - batchLengthEnd)
	batch.CRC = int32(crc32.Checksum(bytes[batchChecksumEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return batch.AppendTo(nil)
}
