// Transactions with franz-go.

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

// begin starts a transaction and writes one record in it.
func begin(ctx context.Context, producer *kgo.Client, to, value string) error {
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	return producer.ProduceSync(ctx, &kgo.Record{Topic: to, Value: []byte(value)}).FirstErr()
}

// startsWith checks the first records that a read_committed consumer gets.
func startsWith(ctx context.Context, bootstrap, from string, expected ...string) error {
	consumer, err := client(bootstrap, kgo.ConsumeTopics(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer consumer.Close()
	records, err := take(ctx, consumer, len(expected))
	if err != nil {
		return err
	}
	var values []string
	for _, record := range records {
		values = append(values, string(record.Value))
	}
	return equal(fmt.Sprint(expected), fmt.Sprint(values), "committed records")
}

func commitAndAbort(versions *kversion.Versions) body {
	return func(ctx context.Context, bootstrap string) error {
		to, admin, err := topic(ctx, bootstrap, 1)
		if err != nil {
			return err
		}
		defer admin.Close()
		producer, err := client(bootstrap, kgo.TransactionalID(uniqueName("transactional")), kgo.MaxVersions(versions))
		if err != nil {
			return err
		}
		defer producer.Close()
		for number := range 7 {
			if err := begin(ctx, producer, to, fmt.Sprint(number)); err != nil {
				return err
			}
			if err := producer.EndTransaction(ctx, number%3 != 1); err != nil {
				return err
			}
		}
		return startsWith(ctx, bootstrap, to, "0", "2", "3", "5", "6")
	}
}

func fencing(ctx context.Context, bootstrap string) error {
	to, admin, err := topic(ctx, bootstrap, 1)
	if err != nil {
		return err
	}
	defer admin.Close()
	id := uniqueName("transactional")
	var producers []*kgo.Client
	for _, value := range []string{"fenced", "successor"} {
		producer, err := client(bootstrap, kgo.TransactionalID(id))
		if err != nil {
			return err
		}
		defer producer.Close()
		if err := begin(ctx, producer, to, value); err != nil {
			return err
		}
		producers = append(producers, producer)
	}
	if err := producers[0].EndTransaction(ctx, kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		return fmt.Errorf("expected PRODUCER_FENCED, got %v", err)
	}
	if err := producers[1].EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	return startsWith(ctx, bootstrap, to, "successor")
}

// copyOne copies the next record in a transaction, and returns whether that was committed.
func copyOne(ctx context.Context, session *kgo.GroupTransactSession, to string, end kgo.TransactionEndTry) (bool, error) {
	records, err := take(ctx, session.Client(), 1)
	if err != nil {
		return false, err
	}
	if err := session.Begin(); err != nil {
		return false, err
	}
	if err := session.ProduceSync(ctx, &kgo.Record{Topic: to, Value: records[0].Value}).FirstErr(); err != nil {
		return false, err
	}
	return session.End(ctx, end)
}

// transactSession lets two sessions copy two records each. An abort makes a session read its record again.
func transactSession(ctx context.Context, bootstrap string) error {
	var topics [2]string
	for at := range topics {
		name, admin, err := topic(ctx, bootstrap, 1)
		if err != nil {
			return err
		}
		admin.Close()
		topics[at] = name
	}
	input := []*kgo.Record{kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"), kgo.StringRecord("d")}
	if err := send(ctx, bootstrap, topics[0], input); err != nil {
		return err
	}
	group := uniqueName("g")
	for range 2 {
		session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(bootstrap), kgo.ConsumerGroup(group),
			kgo.ConsumeTopics(topics[0]), kgo.TransactionalID(uniqueName("transactional")),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(20*time.Millisecond))
		if err != nil {
			return err
		}
		for _, ending := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
			committed, err := copyOne(ctx, session, topics[1], ending)
			if err = errors.Join(err, equal(bool(ending), committed, "committed")); err != nil {
				session.Close()
				return err
			}
		}
		session.Close()
	}
	return startsWith(ctx, bootstrap, topics[1], "a", "b", "c", "d")
}
