// The members of a consumer-protocol group and of a share group for tests/chaos. history.py describes their events.
// Each member lives for some seconds. Then it leaves or vanishes, and a new one takes its place.

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const (
	chaosMembers = 3
	lifeMin      = 5 * time.Second
	lifeSpread   = 30 * time.Second
	stepPause    = 250 * time.Millisecond
	requestLimit = 3 * time.Second
	// One poll in this many is followed by a stall, so that its locks expire.
	stallOdds = 300
)

type chaos struct {
	topic, group, queue string
	// The brokers' session timeout and lock duration.
	timeout time.Duration
	tls     *tls.Config
}

// chaosLoad takes TOPIC GROUP SHARE-GROUP TIMEOUT-MS [AUTHORITY CERTIFICATE], and runs until it is killed.
func chaosLoad(arguments []string) {
	c := chaos{arguments[0], arguments[1], arguments[2], time.Duration(integer(arguments[3])) * time.Millisecond, nil}
	if files := arguments[4:]; len(files) > 0 {
		c.tls = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(files[1], files[1]))}}
		c.tls.RootCAs.AppendCertsFromPEM(must(os.ReadFile(files[0])))
	}
	for place := range chaosMembers {
		for kind, live := range map[string]func(string, time.Time, bool){"consumer": c.consume, "worker": c.work} {
			go func() {
				for life := 0; ; life++ {
					live(fmt.Sprintf("%s-%d.%d", kind, place, life), time.Now().Add(lifeMin+rand.N(lifeSpread)), (place+life)%2 == 0)
				}
			}()
		}
	}
	select {}
}

// connect also returns a function that cuts the client off from the brokers.
func (c chaos) connect(name string, options ...kgo.Opt) (*kgo.Client, func()) {
	link, cut := context.WithCancel(context.Background())
	plain := &net.Dialer{Timeout: requestLimit}
	dial := plain.DialContext
	if c.tls != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: c.tls}).DialContext
	}
	prefix := func() string { return time.Now().UTC().Format("15:04:05.000 ") + name + " " }
	return loadClient(append(options,
		kgo.ClientID(name), kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, prefix)), kgo.AlwaysRetryEOF(),
		kgo.RequestTimeoutOverhead(requestLimit), kgo.MetadataMinAge(stepPause), kgo.MetadataMaxAge(requestLimit),
		kgo.RetryBackoffFn(func(int) time.Duration { return stepPause }), kgo.FetchMaxWait(stepPause),
		kgo.Dialer(func(_ context.Context, network, host string) (net.Conn, error) {
			connection, err := dial(link, network, host)
			if err != nil {
				return nil, err
			}
			return cuttable{connection, link}, nil
		}),
	)...), cut
}

type cuttable struct {
	net.Conn
	link context.Context
}

func (c cuttable) Write(data []byte) (int, error) {
	if c.link.Err() != nil {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(data)
}

func pollBuffered(client *kgo.Client, name, group string) []*kgo.Record {
	fetches := client.PollFetches(nil)
	for _, failure := range fetches.Errors() {
		emit("note", fields{"text": fmt.Sprint(name, ": ", failure)})
	}
	for record := range fetches.RecordsAll() {
		value := strings.TrimRight(string(record.Value), ".")
		emit("read", fields{"group": group, "partition": record.Partition, "offset": record.Offset, "value": value})
	}
	return fetches.Records()
}

// An ownership lasts from a member's first record of a partition until the partition is revoked or lost.
type ownership struct {
	name     string
	position int64
}

func (c chaos) consume(name string, end time.Time, vanishes bool) {
	// While the lock is held, the client can neither confirm a revocation nor join again.
	var lock sync.Mutex
	owned := map[int32]ownership{}
	giveUp := func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		lock.Lock()
		defer lock.Unlock()
		for _, partition := range partitions[c.topic] {
			delete(owned, partition)
		}
	}
	// A loss includes the partitions that were about to be revoked, which the callback does not list.
	loseAll := func(context.Context, *kgo.Client, map[string][]int32) {
		lock.Lock()
		defer lock.Unlock()
		clear(owned)
	}
	client, cut := c.connect(name, kgo.ConsumerGroup(c.group), kgo.ServerSideBalancer(), kgo.ConsumeTopics(c.topic),
		kgo.DisableAutoCommit(), kgo.OnPartitionsRevoked(giveUp), kgo.OnPartitionsLost(loseAll), kgo.BlockRebalanceOnPoll())
	// Commits have their own client, so that they continue without heartbeats. Kafka 4.0's version names the topic.
	committer, _ := c.connect(name, kgo.MaxVersions(kversion.V4_0_0()))
	defer committer.Close()
	for step := 0; time.Now().Before(end); step++ {
		time.Sleep(stepPause)
		records := pollBuffered(client, name, c.group)
		lock.Lock()
		for _, record := range records {
			owned[record.Partition] = ownership{cmp.Or(owned[record.Partition].name, fmt.Sprint(name, "/", step)), record.Offset + 1}
		}
		member, epoch := client.GroupMetadata()
		c.commit(committer, member, epoch, owned)
		lock.Unlock()
		client.AllowRebalance()
	}
	if !vanishes {
		client.Close()
		return
	}
	lock.Lock()
	cut()
	member, epoch := client.GroupMetadata()
	kept := maps.Clone(owned)
	lock.Unlock()
	go client.Close()
	for end = time.Now().Add(2 * c.timeout); time.Now().Before(end); time.Sleep(stepPause) {
		c.commit(committer, member, epoch, kept)
	}
}

func (c chaos) commit(client *kgo.Client, member string, epoch int32, owned map[int32]ownership) {
	if len(owned) == 0 || epoch <= 0 {
		return
	}
	topic := kmsg.OffsetCommitRequestTopic{Topic: c.topic}
	for partition, it := range owned {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: partition, Offset: it.position, LeaderEpoch: -1})
	}
	request := kmsg.OffsetCommitRequest{Group: c.group, MemberID: member, Generation: epoch, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
	ctx, cancel := context.WithTimeout(context.Background(), requestLimit)
	defer cancel()
	sent := sinceStart(time.Now())
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return
	}
	for _, result := range response.Topics[0].Partitions {
		it := owned[result.Partition]
		emit("claim", fields{"partition": result.Partition, "offset": it.position, "owner": it.name, "epoch": epoch, "sent": sent, "code": result.ErrorCode})
	}
}

func (c chaos) work(name string, end time.Time, vanishes bool) {
	var lock sync.Mutex
	// Whether all of a partition's acknowledgements since the last poll succeeded.
	confirmed := map[int32]bool{}
	client, cut := c.connect(name, kgo.ShareGroup(c.queue), kgo.ConsumeTopics(c.topic),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			lock.Lock()
			defer lock.Unlock()
			for _, result := range results {
				before, known := confirmed[result.Partition]
				confirmed[result.Partition] = result.Err == nil && (before || !known)
			}
		}))
	defer client.Close()
	// After an incomplete flush, a late result could be taken for that of the next poll.
	for flushed := true; flushed && time.Now().Before(end); {
		records := pollBuffered(client, name, c.queue)
		if len(records) == 0 {
			time.Sleep(askAgain)
		} else if rand.N(stallOdds) == 0 {
			time.Sleep(c.timeout + time.Second)
		}
		for _, record := range records {
			record.Ack(decide(record))
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*c.timeout)
		flushed = client.FlushAcks(ctx) == nil
		cancel()
		lock.Lock()
		for _, record := range records {
			emit("delivery", fields{
				"partition": record.Partition, "offset": record.Offset, "worker": name, "count": record.DeliveryCount(),
				"received": sinceStart(record.AcquisitionDeadline().Add(-c.timeout)),
				"action":   decide(record).String(), "confirmed": flushed && confirmed[record.Partition],
			})
		}
		clear(confirmed)
		lock.Unlock()
	}
	if vanishes {
		cut()
	}
}

// Of 200 records, decide rejects one, releases one up to the delivery limit, and releases one once.
// More releases would let the group fall behind: a fetch starts at the released record, and ends with its short segment.
func decide(record *kgo.Record) kgo.AckStatus {
	switch place := record.Offset % 200; {
	case place == 0:
		return kgo.AckReject
	case place == 10, place == 20 && record.DeliveryCount() == 1:
		return kgo.AckRelease
	}
	return kgo.AckAccept
}
