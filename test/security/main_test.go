// Package security tests authentication, between clients and Oncegate and between Oncegate and
// the brokers. It runs Oncegate's binary between real clients and a real Kafka cluster that
// requires certificates, passwords, tokens or Kerberos tickets.
package security

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

var binary string

func TestMain(m *testing.M) {
	os.Exit(gate.Main(m, &binary, "-race"))
}

// newClient returns a client that is closed when the test ends.
func newClient(t *testing.T, server string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(server), kgo.RetryTimeout(10 * time.Second), kgo.RecordDeliveryTimeout(wait.Limit)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// produceFor writes records to a topic for some time, one after the other, and at least one. It
// returns their values.
func produceFor(ctx context.Context, c *kgo.Client, topic, name string, d time.Duration) (values []string, err error) {
	for end := time.Now().Add(d); len(values) == 0 || time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		value := fmt.Sprintf("%s %d", name, len(values))
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: int32(len(values) % 2), Value: []byte(value)}).FirstErr(); err != nil {
			return values, err
		}
		values = append(values, value)
	}
	return values, nil
}

// mustHold fails the test unless the topic contains each value exactly once and nothing else.
func mustHold(t *testing.T, k *kafka.Cluster, topic string, values []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	seen := make(map[string]int)
	c := newClient(t, k.Bootstrap()[0], kgo.ConsumeTopics(topic))
	ends, err := k.Admin().ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	total := int64(0)
	for _, end := range ends.Offsets()[topic] {
		total += end.At
	}
	for n := int64(0); n < total; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++; n++ })
	}
	for _, v := range values {
		if seen[v] != 1 {
			t.Errorf("%q is stored %d times", v, seen[v])
		}
		delete(seen, v)
	}
	for v, n := range seen {
		t.Errorf("%q is stored %d times and was not acknowledged", v, n)
	}
}
