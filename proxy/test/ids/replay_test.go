package ids_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// newTopicRig returns a rig with a rule by header, whose topic has a cleanup.policy.
func newTopicRig(t *testing.T, policy string, store func(*proxy.Config)) *Rig {
	t.Helper()
	broker := fake.Start(t)
	r := NewRigBefore(t, broker, broker.ListenAddrs(), ByHeader, NotFilling, store)
	_, err := kadm.NewClient(r.Client(t)).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": &policy}, Topic)
	Expect(t, "creating the topic", err, nil)
	return r
}

// A new Oncegate knows the values of a record key only from the topic. If an older one has come last, as in a replay that has not
// ended, the rest of that replay must be stored. Otherwise its repeats are skipped.
func TestReplayGoesOnAfterTheIDsAreLost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		policy             string
		precaution         string
		topic, sent, added string // each letter is a value and its id
	}{
		{"compact", "", "aba", "b", "b"},
		{"compact", "", "abcab", "c", "c"},
		{"delete", idtable.PrecautionOn, "abca", "bc", "bc"},
		{"compact", "", "abab", "ab", ""},
		{"compact", "", "abb", "a", ""},
		{"compact", "", "abac", "b", ""},
		{"compact", idtable.PrecautionOff, "aba", "b", ""},
		{"delete", "", "aba", "b", ""},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			r := newTopicRig(t, c.policy, Patient)
			for _, value := range c.topic {
				r.Direct(t).Produce(rows(fmt.Sprintf("k=%c#%[1]c", value)))
			}
			r = podOn(t, r.Broker, ByHeader, func(cfg *proxy.Config) { cfg.IDs.Rules[0].Precaution = c.precaution })
			awaitWhole(t, r)
			for _, value := range c.sent {
				write(t, r, fmt.Sprintf("k=%c#%[1]c", value))
			}
			Expect(t, "the topic", r.Direct(t).Values(), c.topic+c.added)
		})
	}
}

// Oncegate has not seen the id of a row's first value, and knows that of its second. A program sends both again.
func TestReplayFromBeforeTheWindowEndsWithItsLastValue(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, c := range []struct {
			policy string
			replay []string // its batches
			values string
		}{
			{"compact", []string{"k=1#a k=2#b"}, "1212"},
			{"compact", []string{"k=1#a", "j=3#c", "k=2#b"}, "12132"},
			{"delete", []string{"k=1#a k=2#b"}, "121"},
		} {
			r := newTopicRig(t, c.policy, store)
			Expect(t, "directly", r.Direct(t).Produce(rows("k=1#a"))[0].Code, 0)
			Expect(t, "the second value", r.Dial(t).Produce(rows("k=2#b"))[0].Code, 0)
			program := r.Dial(t)
			for _, batch := range c.replay {
				Expect(t, "the replay", program.Produce(rows(batch))[0].Code, 0)
			}
			Expect(t, fmt.Sprint("values after ", c), r.Values(t), c.values)
			write(t, r, c.replay...)
			Expect(t, "the last value after a second replay", lastValues(r, t)["k"], c.values[len(c.values)-1:])
			if c.policy == "compact" {
				r.SaidOnce(t, "a repeat on a compacted topic is stored again", "precaution=off")
			}
		}
	})
}

// A shared store has been whole for long. But the rule was not enforced before this Oncegate started.
func TestReplayAfterAStartWithAnOldStore(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	server.Do(t, "set", "oncegate:since", 1)
	r := newTopicRig(t, "compact", Sharing(t, server))
	Expect(t, "directly", r.Direct(t).Produce(rows("k=1#a"))[0].Code, 0)
	for _, batch := range []string{"k=2#b", "k=1#a k=2#b"} {
		Expect(t, batch, r.Dial(t).Produce(rows(batch))[0].Code, 0)
	}
	Expect(t, "values", r.Values(t), "1212")
}

// A batch with two values of a row gets an error. Its retry over the same connection is no replay.
func TestRetryOnACompactedTopicIsStoredOnce(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := newTopicRig(t, "compact", store)
		c := r.Dial(t)
		refuseNext(r, InDoubt)
		Expect(t, "the first attempt", c.Produce(rows("k=1#a k=2#b"))[0].Code, InDoubt)
		Expect(t, "a later batch", c.Produce(rows("k=3#c"))[0].Code, 0)
		for _, part := range []string{"k=1#a k=2#b", "k=2#b"} {
			Expect(t, "the retry", c.Produce(rows(part))[0].Code, 0)
		}
		Expect(t, "values", r.Values(t), "312")
	})
}
