package chaos

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// eagerClient returns a client that retries soon.
func eagerClient(t *testing.T, bootstrap string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(bootstrap), kgo.ProducerLinger(0), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// sendNumber sends a number as a message, and waits for its success. It does nothing once the test
// has failed.
func sendNumber(t *testing.T, client *kgo.Client, topic string, n int) {
	if t.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(strconv.Itoa(n))}).FirstErr(); err != nil {
		t.Errorf("%s, message %d: %v", topic, n, err)
	}
}

// extraCopies returns how many messages too many a topic with one partition holds. The test fails if
// one of the numbers below sent is missing.
func extraCopies(t *testing.T, k *kafka.Cluster, topic string, sent int) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ends, err := k.Admin().ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	end, _ := ends.Lookup(topic, 0)
	consumer := eagerClient(t, k.Bootstrap()[0], kgo.ConsumeTopics(topic))
	stored := make(map[string]bool)
	for n := int64(0); n < end.Offset; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { stored[string(r.Value)] = true; n++ })
	}
	if len(stored) != sent {
		t.Fatalf("%s holds %d of %d messages", topic, len(stored), sent)
	}
	return int(end.Offset) - sent
}
