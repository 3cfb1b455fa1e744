package e2e

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Programs are killed at any moment, start again, and send their last messages once more, to any
// partition. While they send, Oncegate is killed and frozen, brokers are killed, and leaders move.
// With ids, each message is stored exactly once, though all have the same value. Without, many are
// stored several times. With a shared store, it does not matter through which Oncegate a message
// comes.
func TestIDsOutliveKills_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	cluster := mortal.Get(t)
	const rule = "IDEMPOTENCY_KEYS=* header:id enforce"
	random := dice.New(t)
	// troubleKafka moves a leader in some rounds, and kills a broker in a few.
	troubleKafka := func(t *testing.T, topic string, round int) {
		if round%10 == 4 {
			restartBroker(t, cluster)
		} else if round%3 == 0 {
			cluster.MoveLeader(t, topic, int32(random.Roll(partitions)))
		}
	}
	once := func(t *testing.T, topic string) {
		t.Helper()
		if twice, missing := count(t, cluster, topic); twice+missing > 0 {
			t.Errorf("%d messages are stored more than once, and %d are lost", twice, missing)
		}
	}
	sharing := func(t *testing.T, store *redis.Server) (all []*oncegate, bootstraps [][]string) {
		for range 3 {
			o := startOncegate(t, cluster.Bootstrap(), "127.0.0.1", rule, "IDEMPOTENCY_STORE=redis://"+store.Addr)
			all, bootstraps = append(all, o), append(bootstraps, []string{o.Bootstrap()})
		}
		return all, bootstraps
	}

	t.Run("control", func(t *testing.T) {
		topic := newTopic(t, cluster)
		crashAndRepeat(t, topic, func(int) {}, cluster.Bootstrap())
		if twice, _ := count(t, cluster, topic); twice == 0 {
			t.Error("the crashes caused no duplicates, so the test has shown nothing")
		}
	})
	t.Run("memory", func(t *testing.T) {
		topic := newTopic(t, cluster)
		o := startOncegate(t, cluster.Bootstrap(), "127.0.0.1", rule, "STATE_DIR="+t.TempDir())
		crashAndRepeat(t, topic, func(round int) {
			if round%3 == 2 {
				freeze(o, random.Duration(time.Second))
			}
			o.Kill()
			o.Restart(t)
			troubleKafka(t, topic, round)
		}, []string{o.Bootstrap()})
		once(t, topic)
	})
	t.Run("shared", func(t *testing.T) {
		topic, store := newTopic(t, cluster), redis.Start(t)
		all, bootstraps := sharing(t, store)
		crashAndRepeat(t, topic, func(round int) {
			killed, frozen := all[round%len(all)], all[(round+1)%len(all)]
			killed.Kill()
			if round%2 == 0 {
				freeze(frozen, random.Duration(2*time.Second))
			} else {
				store.Kill()
				store.Restart(t)
			}
			killed.Restart(t)
			troubleKafka(t, topic, round)
		}, bootstraps...)
		once(t, topic)
	})
	// If the store loses its ids, messages may be stored twice. None may be lost.
	t.Run("emptied store", func(t *testing.T) {
		topic, store := newTopic(t, cluster), redis.Start(t)
		all, bootstraps := sharing(t, store)
		crashAndRepeat(t, topic, func(int) {
			store.Kill()
			store.Empty(t)
			store.Restart(t)
		}, bootstraps...)
		if _, missing := count(t, cluster, topic); missing > 0 {
			t.Errorf("%d messages are lost", missing)
		}
		putBack := 0
		for _, o := range all {
			putBack += o.Metric(t, "oncegate_keys_store_lost_total")
		}
		if putBack == 0 {
			t.Error("no key was put back into the store")
		}
	})
}

// For record keys, Oncegate asks the broker whether the topic is compacted. Kafka 4 refuses old
// versions of this question.
func TestRecordKeys(t *testing.T) {
	t.Parallel()
	cluster := newest.Get(t)
	topic := newTopic(t, cluster)
	o := startOncegate(t, cluster.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS="+topic+" key enforce")
	for partition := range int32(2) {
		client, err := kgo.NewClient(kgo.SeedBrokers(o.Bootstrap()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(30*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: partition, Key: []byte("a"), Value: []byte("b")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	ends, err := cluster.Admin().ListEndOffsets(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	if again, ok := ends.Lookup(topic, 1); !ok || again.Offset != 0 {
		t.Errorf("the other partition must be empty: %+v", again)
	}
}

// freeze stops an Oncegate for some time, and lets it go on.
func freeze(o *oncegate, lasts time.Duration) {
	o.Signal(syscall.SIGSTOP)
	time.Sleep(lasts)
	o.Signal(syscall.SIGCONT)
}

// restartBroker kills a broker and starts it again.
func restartBroker(t *testing.T, cluster *kafka.Cluster) {
	t.Helper()
	b := cluster.Broker(1 + activeController(t, cluster)%3) // without the controller, Kafka may stand still for long
	b.Kill()
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
}

// copiesOf returns how often each id is stored.
func copiesOf(t *testing.T, cluster *kafka.Cluster, topic string) map[string]int {
	t.Helper()
	cluster.AwaitStored(t, topic)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ends, err := cluster.Admin().ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	left := int64(0)
	for p := range int32(partitions) {
		o, _ := ends.Lookup(topic, p)
		left += o.Offset
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap()...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), shortFetches)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	copies := make(map[string]int)
	for left > 0 && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			copies[string(r.Headers[0].Value)]++
			left--
		})
	}
	return copies
}

// count returns how many messages are stored more than once, and how many are not stored.
func count(t *testing.T, cluster *kafka.Cluster, topic string) (twice, missing int) {
	t.Helper()
	copies := copiesOf(t, cluster, topic)
	for p := range programs {
		for n := range (crashes + 1) * perRun {
			switch id := fmt.Sprint(p, "-", n); copies[id] {
			case 0:
				missing++
			case 1:
			default:
				twice++
			}
		}
	}
	t.Logf("of %d messages, %d are stored more than once, and %d are not stored", programs*(crashes+1)*perRun, twice, missing)
	return twice, missing
}
