// Produces and consumes with the logins on standard input. tests/cluster/client_logins.py describes the format.

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	authority, err := os.ReadFile(os.Args[1])
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		log.Fatal("cannot read the authority's certificate: ", err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fields := strings.Split(lines.Text(), "\t")
		if err := attempt(roots, fields[0], fields[1], fields[2], fields[3], fields[4], fields[5]); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println("ok")
		}
	}
}

func attempt(roots *x509.CertPool, action, address, mechanism, secret, topic, name string) error {
	config := &tls.Config{RootCAs: roots}
	options := []kgo.Opt{kgo.SeedBrokers(address), kgo.DialTLSConfig(config)}
	if mechanism == "certificate" {
		certificate, err := tls.LoadX509KeyPair(secret, secret)
		if err != nil {
			return err
		}
		config.Certificates = []tls.Certificate{certificate}
	} else {
		options = append(options, kgo.SASL(map[string]sasl.Mechanism{
			"PLAIN":         plain.Auth{User: "ada", Pass: secret}.AsMechanism(),
			"SCRAM-SHA-256": scram.Auth{User: "ada", Pass: secret}.AsSha256Mechanism(),
			"SCRAM-SHA-512": scram.Auth{User: "ada", Pass: secret}.AsSha512Mechanism(),
			"OAUTHBEARER":   oauth.Auth{Token: secret}.AsMechanism(),
		}[mechanism]))
	}
	if action == "consume" {
		options = append(options, kgo.ConsumerGroup(name), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	// Ping reports a failed login, which the producer and the consumer would retry.
	if err := client.Ping(ctx); err != nil {
		return err
	}
	if action == "produce" {
		return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(name)}).FirstErr()
	}
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, record := range fetches.Records() {
			if string(record.Value) == name {
				return client.CommitRecords(ctx, record)
			}
		}
	}
}
