package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func clientOf(t *testing.T, brokers []string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(brokers...), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func entriesOf(t *testing.T, c *kafka.Cluster, topic string) []audit.Entry {
	t.Helper()
	return audited.ReadAll(t, audited.Open(t, clientOf(t, c.Bootstrap()), topic, audit.Selection{}))
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// payment returns a binary message. A rule by its header "customer" is wrong.
func payment(topic string, id, customer int) *kgo.Record {
	return &kgo.Record{Topic: topic, Value: randomBytes(100), Headers: []kgo.RecordHeader{
		{Key: "id", Value: fmt.Append(nil, id+1)}, {Key: "customer", Value: fmt.Append(nil, customer+1)},
	}}
}

// restore runs oncegate restore, and returns its output.
func restore(t *testing.T, c *kafka.Cluster, args ...string) string {
	t.Helper()
	out, err := exec.Command(binary, append([]string{"restore", "--brokers", strings.Join(c.Bootstrap(), ",")}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// The steps of docs/skipped.md: a wrong rule leaves out 180 of 200 messages, is repaired, and they are put back.
func TestTheWayBack_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	c := newest.Get(t)
	topic, rules := newTopic(t, c), filepath.Join(t.TempDir(), "rules")
	dead := topic + ".left-out"
	c.CreateTopic(t, dead, 2, map[string]string{"message.timestamp.type": "LogAppendTime", "max.message.bytes": "2000000"})
	setRule := func(identity string) {
		if err := os.WriteFile(rules, []byte(topic+" "+identity+" enforce dead-letter="+dead), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	setRule("header:customer")
	o := startOncegate(t, c.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS_FILE="+rules)
	client := clientOf(t, []string{o.Bootstrap()}, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(8<<20))

	describe := func(partition int32, timestamp int64, key, value []byte, headers []audit.Header) string {
		return fmt.Sprintf("%d %d %#v %t %.200x %d %#v", partition, timestamp, key, value == nil, value, len(value), headers)
	}
	var all []*kgo.Record
	want := make(map[string]int)
	for i := range 200 {
		r := payment(topic, i, i%20)
		r.Partition, r.Timestamp = int32(i%20%partitions), time.Now().Add(-time.Duration(i)*time.Minute)
		r.Key = [][]byte{nil, {}, randomBytes(8)}[i%3]
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "null"}, kgo.RecordHeader{Key: "binary", Value: randomBytes(i % 4)})
		switch i {
		case 100:
			r.Value = randomBytes(1_048_000) // with the added headers, its own topic would not take it
		case 130:
			r.Value = make([]byte, 3<<20) // it fits only compressed
		case 160:
			r.Value = []byte{}
		}
		var headers []audit.Header
		for _, h := range r.Headers {
			headers = append(headers, audit.Header(h))
		}
		all, want[describe(r.Partition, r.Timestamp.UnixMilli(), r.Key, r.Value, headers)] = append(all, r), 1
	}
	for _, some := range [][]*kgo.Record{all[:50], all[50:100], all[100:101], all[101:130], all[130:131], all[131:], all[10:30]} { // 20 are true repeats
		audited.Produce(t, client, some...)
	}
	if stored, letters := len(entriesOf(t, c, topic)), len(entriesOf(t, c, dead)); stored != 20 || letters < 200 {
		t.Fatalf("the topic has %d messages, and the dead-letter topic %d", stored, letters)
	}
	if n := o.Metric(t, `oncegate_dead_letters_total{result="written"}`); n < 200 {
		t.Errorf("the metric says %d", n)
	}

	setRule("header:id")
	wait.Until(t, "the new rule is used", func() bool { return strings.Contains(o.Log(t), "the new rules are used") })
	for _, n := range []int{180, 0} {
		out := restore(t, c, "--dead-letter", dead, "--topic", topic, "--by", "header:id")
		if !strings.HasPrefix(out, fmt.Sprintf("put back into %s: %d\n", topic, n)) {
			t.Errorf("want %d put back:\n%s", n, out)
		}
	}
	got := make(map[string]int)
	for _, e := range entriesOf(t, c, topic) {
		one := describe(e.Partition, e.Timestamp, e.Key, e.Value, e.Headers)
		if got[one]++; got[one] != want[one] {
			t.Errorf("the topic should not have %s", one)
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("the topic has %d different messages", len(got))
	}
}

// The start names a topic that can't take dead letters. Repeats get no success until it is repaired.
func TestUnfitDeadLetterTopics_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	c := newest.Get(t)
	for name, unfit := range map[string]struct {
		settings    map[string]string // nil if it is missing
		atStart, at string            // in the log: at the start, and at the first repeat
	}{
		"missing":   {nil, "does not exist, and Kafka does not create it", "does not exist"},
		"compacted": {map[string]string{"cleanup.policy": "compact"}, "is compacted", "set cleanup.policy=delete"},
		"small":     {map[string]string{"max.message.bytes": "200"}, "", "raise its max.message.bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			topic := newTopicOf(t, c, 1)
			dead := topic + ".left-out"
			if unfit.settings != nil {
				c.CreateTopic(t, dead, 1, unfit.settings)
			}
			o := startOncegate(t, c.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS="+topic+" header:customer enforce dead-letter="+dead)
			wait.Until(t, "the start says why", func() bool { return strings.Contains(o.Log(t), unfit.atStart) })
			client, answer := clientOf(t, []string{o.Bootstrap()}), make(chan error, 1)
			audited.Produce(t, client, payment(topic, 1, 1))
			client.Produce(t.Context(), payment(topic, 2, 1), func(_ *kgo.Record, err error) { answer <- err })
			wait.Until(t, "two attempts have failed", func() bool { return o.Metric(t, `oncegate_dead_letters_total{result="failed"}`) > 1 })
			_, why, _ := strings.Cut(o.Log(t), "can't write to a dead-letter topic")
			if len(answer) > 0 || !strings.Contains(why, unfit.at) {
				t.Fatalf("%d answers; the log says %.300s", len(answer), why)
			}
			if unfit.settings != nil {
				c.DeleteTopic(t, dead)
			}
			c.CreateTopic(t, dead, 1, nil)
			wait.Until(t, "the client has an answer", func() bool { return len(answer) > 0 })
			if err, letters := <-answer, len(entriesOf(t, c, dead)); err != nil || letters == 0 {
				t.Errorf("%d letters after the repair: %v", letters, err)
			}
		})
	}
}

// Producers race with the same ids and other content. Oncegate is killed again and again, and so is the leader
// of the dead-letter topic. Each acknowledged message is in one of the two topics. In the control, the rule has
// no dead-letter topic.
func TestDeadLettersOutliveKills_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	c := mortal.Get(t)
	for _, name := range []string{"control", "memory", "state", "shared"} {
		t.Run(name, func(t *testing.T) {
			topic := newTopic(t, c)
			dead := topic + ".left-out"
			c.CreateTopicOn(t, dead, 2, 3, 1)
			env := []string{"IDEMPOTENCY_KEYS=" + topic + " header:customer enforce dead-letter=" + dead, "LOG_LEVEL=info"}
			switch name {
			case "control":
				env[0], _, _ = strings.Cut(env[0], " dead-letter")
			case "state":
				env = append(env, "STATE_DIR="+t.TempDir())
			case "shared":
				env = append(env, "IDEMPOTENCY_STORE=redis://"+redis.Start(t).Addr)
			}
			o := startOncegate(t, c.Bootstrap(), "127.0.0.1", env...)
			race := startRace(t, o, topic)
			for kill := range 6 {
				race.awaitProgress(t)
				if kill == 3 && name != "control" {
					c.Broker(2).Kill()
					race.awaitProgress(t)
					if err := c.Broker(2).Start(); err != nil {
						t.Fatal(err)
					}
				}
				o.Kill()
				o.Restart(t)
			}
			race.awaitProgress(t)
			acked := race.stop()
			c.AwaitInSync(t, topic)
			c.AwaitInSync(t, dead)

			total, stored, letters := len(acked), entriesOf(t, c, topic), entriesOf(t, c, dead)
			for _, e := range stored {
				delete(acked, string(e.Value))
			}
			leftOut := len(acked)
			for _, e := range letters {
				if _, ok := deadletter.Unwrap(e.Record()); ok {
					delete(acked, string(e.Value))
				}
			}
			t.Logf("%d acknowledged, %d stored, %d left out, %d dead letters, %d in neither topic", total, len(stored), leftOut, len(letters), len(acked))
			if leftOut == 0 || (len(acked) > 0) != (name == "control") {
				t.Fail()
			}
		})
	}
}

// race is two producers with idempotence, and two without. At any time, they send the same few customers.
type race struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
	rounds  [4]atomic.Int64 // of each producer, with a success

	mu    sync.Mutex
	acked map[string]bool // by value
}

func startRace(t *testing.T, o *oncegate, topic string) *race {
	ctx, cancel := context.WithCancel(context.Background())
	r := &race{cancel: cancel, acked: make(map[string]bool)}
	t.Cleanup(func() { r.stop() })
	var sent atomic.Int64
	for n := range r.rounds {
		opts := []kgo.Opt{kgo.ClientID(fmt.Sprint("racer-", n)), kgo.ProducerLinger(0), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond })}
		if n%2 == 1 {
			opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(5))
		}
		client := clientOf(t, []string{o.Bootstrap()}, opts...)
		context.AfterFunc(ctx, client.Close)
		r.running.Go(func() {
			for round := 0; ctx.Err() == nil; round++ {
				var some []*kgo.Record
				for range 1 + round%4 {
					id := int(sent.Add(1))
					some = append(some, payment(topic, id, id/3))
				}
				r.note(n, client.ProduceSync(ctx, some...))
			}
		})
	}
	return r
}

func (r *race) note(producer int, results kgo.ProduceResults) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, one := range results {
		if one.Err == nil {
			r.acked[string(one.Record.Value)] = true
		}
	}
	if results.FirstErr() == nil {
		r.rounds[producer].Add(1)
	}
}

// awaitProgress returns when each producer has had some more successes.
func (r *race) awaitProgress(t *testing.T) {
	t.Helper()
	for n := range r.rounds {
		goal := r.rounds[n].Load() + 20
		wait.Until(t, fmt.Sprint("producer ", n, " goes on"), func() bool { return r.rounds[n].Load() >= goal })
	}
}

// stop returns the values that were acknowledged.
func (r *race) stop() map[string]bool {
	r.cancel()
	r.running.Wait()
	return r.acked
}
