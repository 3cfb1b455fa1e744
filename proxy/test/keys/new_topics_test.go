package keys_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/keyed"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// A compacted topic needs no precaution if all its partitions are empty at the first batch, also those of other brokers.
func TestEmptyTopicNeedsNoPrecaution(t *testing.T) {
	Wherever(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, hasRecord := range []bool{false, true} {
			broker := fake.Start(t, kfake.NumBrokers(2))
			r := NewRigBefore(t, broker, broker.ListenAddrs(), ByHeader, store, func(c *proxy.Config) { c.BrokerCount = 2 })
			_, err := kadm.NewClient(r.Client(t, kgo.SeedBrokers(broker.ListenAddrs()...))).CreateTopic(t.Context(), 2, 1, map[string]*string{"cleanup.policy": new("compact")}, Topic)
			Expect(t, "creating the topic", err, nil)
			for partition := range int32(2) {
				Expect(t, "moving a partition", broker.MoveTopicPartition(Topic, partition, partition), nil)
			}
			if hasRecord {
				req := rows("j=0#0")
				req.Topics[0].Partitions[0].Partition = 1
				Expect(t, "directly", r.DialAs(t, broker.ListenAddrs()[1], "other").Produce(req)[0].Code, 0)
			}
			c := r.DialAs(t, fmt.Sprint("127.0.0.1:", r.PortOf(0)), "program")
			for _, words := range []string{"k=1#a", "k=2#b", "k=1#a"} {
				Expect(t, words, c.Produce(rows(words))[0].Code, 0)
			}
			Expect(t, fmt.Sprint("the repeat is stored; an earlier record: ", hasRecord), r.Direct(t).End(0) == 3, hasRecord)
		}
	})
}

// With ids in memory, a topic that was empty needs the precaution only once ids are missing.
func TestPrecautionOfANewTopicInMemory(t *testing.T) {
	t.Parallel()
	restart := func(t *testing.T, r *Rig, change ...func(*proxy.Config)) *Rig {
		Expect(t, "shutdown", r.Shutdown(t.Context()), nil)
		return beside(t, r, append([]func(*proxy.Config){ByHeader}, change...)...)
	}
	for name, c := range map[string]struct {
		want  bool
		event func(t *testing.T, r *Rig, inDir func(*proxy.Config)) *Rig
	}{
		"a restart with STATE_DIR": {false, func(t *testing.T, r *Rig, inDir func(*proxy.Config)) *Rig { return restart(t, r, inDir) }},
		"a restart without":        {true, func(t *testing.T, r *Rig, _ func(*proxy.Config)) *Rig { return restart(t, r) }},
		"an unchecked write, and a restart": {true, func(t *testing.T, r *Rig, inDir func(*proxy.Config)) *Rig {
			r.Keys.KeyStore().NoteUnchecked(r.Broker.TopicInfo(Topic).TopicID)
			return restart(t, r, inDir)
		}},
		"a full memory": {true, func(t *testing.T, r *Rig, _ func(*proxy.Config)) *Rig {
			for n := 0; r.Keys.Stats().Dropped == 0; n++ {
				write(t, r, fmt.Sprintf("%d=1#%[1]d", n))
			}
			return r
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			inDir := func(c *proxy.Config) { c.Keys.Journal.Dir, c.Keys.Journal.Log, c.Keys.Bytes = dir, zap.NewNop(), 1000 }
			r := newTopicRig(t, "compact", inDir)
			Expect(t, "the precaution before", takesPrecaution(t, r), false)
			Expect(t, "the precaution afterwards", takesPrecaution(t, c.event(t, r, inDir)), c.want)
		})
	}
}

// A topic moves to a rule that is older than its first batch. That rule lacks the topic's ids all the same.
func TestNewTopicMovesToAnOlderRule(t *testing.T) {
	t.Parallel()
	var rules []keyed.Rule
	r := newTopicRig(t, "compact", func(c *proxy.Config) {
		own, others := c.Keys.Rules[0], c.Keys.Rules[0]
		own.Header, others.Topics = "other", "*"
		rules = []keyed.Rule{own, others}
		c.Keys.Rules = rules
	})
	first := rows("k=0#a")
	first.Topics[0].Partitions[0].Records = batches.Of(batches.Plain(), kmsg.Record{
		Key: []byte("k"), Value: []byte("0"), Headers: []kmsg.Header{{Key: "other", Value: []byte("a")}},
	})
	Expect(t, "the first batch", r.Dial(t).Produce(first)[0].Code, 0)
	r.Keys.SetRules(rules[1:])
	Expect(t, "the precaution", takesPrecaution(t, r), true)
}
