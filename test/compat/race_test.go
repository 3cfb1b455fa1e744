package compat

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/redis"
)

// Two pods of the release and two of this tree send the same ids at the same moment, in overlapping batches. Only
// this tree's pods have msetex=on. The control is a topic without a rule.
func TestPodsOfTwoReleasesRace(t *testing.T) {
	t.Parallel()
	const rounds, size, ownBatches = 40, 100, 5
	var groups atomic.Int64
	store := redis.Edit(t, redis.Start(t).Addr, func(_ int, command []string) []string {
		if redis.Claims(command) >= size/4 {
			groups.Add(1)
		}
		if redis.Chosen().HasMSETEX() {
			return command
		}
		return redis.Whole.Script(command)
	})
	k, was, is := newKafka(t), released(t), current(t)
	var clients []*kgo.Client
	for _, of := range []tree{was, is, was, is} {
		url := "redis://" + store
		if of == is {
			url += "?msetex=on"
		}
		pod := k.gate(t, of, "IDEMPOTENCY_KEYS=by-header header:id enforce", "IDEMPOTENCY_STORE="+url)
		client, err := kgo.NewClient(kgo.SeedBrokers(pod.Bootstrap()), kgo.ManualFlushing())
		must(t, err)
		t.Cleanup(client.Close)
		clients = append(clients, client)
	}
	// all lets each pod send a batch, with the ids that idOf gives for its records.
	all := func(topic string, count int, idOf func(pod, n int) string) {
		var sending sync.WaitGroup
		for pod, client := range clients {
			var first kgo.FirstErrPromise
			for n := range count {
				header := kgo.RecordHeader{Key: "id", Value: []byte(idOf(pod, n))}
				client.Produce(t.Context(), &kgo.Record{Topic: topic, Value: header.Value, Headers: []kgo.RecordHeader{header}}, first.Promise())
			}
			sending.Go(func() {
				if client.Flush(t.Context()); first.Err() != nil {
					t.Error(first.Err())
				}
			})
		}
		sending.Wait()
	}
	for round := range rounds {
		for batch := range ownBatches { // after repeats, a pod claims no groups for a while
			all("by-header", 2, func(pod, n int) string { return fmt.Sprint("own", round, batch, pod, n) })
		}
		for _, topic := range []string{"by-header", "plain"} {
			all(topic, size, func(pod, n int) string { return fmt.Sprint("shared", round, n+pod*size/4) })
		}
	}

	shared, own := rounds*(size+(len(clients)-1)*size/4), rounds*ownBatches*len(clients)*2
	if ids := k.distinctValues(t, "by-header"); ids != shared+own || k.end("by-header") != int64(ids) {
		t.Errorf("%d ids were sent; the topic has %d of them, in %d records", shared+own, ids, k.end("by-header"))
	}
	if k.end("plain") <= int64(shared) || groups.Load() < rounds {
		t.Errorf("the control has %d records for %d ids, and %d groups were in a race", k.end("plain"), shared, groups.Load())
	}
}

// distinctValues returns how many different values a topic has.
func (k *cluster) distinctValues(t *testing.T, topic string) int {
	client, err := kgo.NewClient(kgo.SeedBrokers(k.addr), kgo.ConsumeTopics(topic))
	must(t, err)
	defer client.Close()
	values := make(map[string]bool)
	for left := k.end(topic); left > 0; {
		fetched := client.PollFetches(t.Context())
		must(t, fetched.Err())
		for _, r := range fetched.Records() {
			values[string(r.Value)] = true
			left--
		}
	}
	return len(values)
}
