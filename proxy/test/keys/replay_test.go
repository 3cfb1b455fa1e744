package proxy

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/redis"
)

// newTopicRig returns a rig with a rule by header, whose topic has a cleanup.policy.
func newTopicRig(t *testing.T, policy string, store func(*Config)) *rig {
	t.Helper()
	broker := fake.Start(t)
	r := newRigBefore(t, broker, broker.ListenAddrs(), byHeader, store)
	_, err := kadm.NewClient(r.client(t)).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": &policy}, testTopic)
	expect(t, "creating the topic", err, nil)
	return r
}

// Oncegate has not seen the id of a row's first value, and knows that of its second. A program sends both again.
func TestReplayFromBeforeTheWindowEndsWithItsLastValue(t *testing.T) {
	wherever(t, func(t *testing.T, store func(*Config)) {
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
			expect(t, "directly", r.direct(t).produce(rows("k=1#a"))[0].code, 0)
			expect(t, "the second value", r.dial(t).produce(rows("k=2#b"))[0].code, 0)
			for range 2 { // the second replay has only known ids
				program := r.dial(t)
				for _, batch := range c.replay {
					expect(t, "the replay", program.produce(rows(batch))[0].code, 0)
				}
				expect(t, fmt.Sprint("values after ", c), r.values(t), c.values)
			}
			if c.policy == "compact" {
				r.saidOnce(t, "a repeat on a compacted topic is stored again", "a whole window")
			}
		}
	})
}

// A shared store has been whole for long. But the rule was not enforced before this Oncegate started.
func TestReplayAfterAStartWithAnOldStore(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	server.Do(t, "set", "oncegate:since", 1)
	r := newTopicRig(t, "compact", sharing(t, server))
	expect(t, "directly", r.direct(t).produce(rows("k=1#a"))[0].code, 0)
	for _, batch := range []string{"k=2#b", "k=1#a k=2#b"} {
		expect(t, batch, r.dial(t).produce(rows(batch))[0].code, 0)
	}
	expect(t, "values", r.values(t), "1212")
}

// A batch with two values of a row gets an error. Its retry over the same connection is no replay.
func TestRetryOnACompactedTopicIsStoredOnce(t *testing.T) {
	wherever(t, func(t *testing.T, store func(*Config)) {
		r := newTopicRig(t, "compact", store)
		c := r.dial(t)
		r.refuseNext(7)
		expect(t, "the first attempt", c.produce(rows("k=1#a k=2#b"))[0].code, 7)
		expect(t, "a later batch", c.produce(rows("k=3#c"))[0].code, 0)
		for _, part := range []string{"k=1#a k=2#b", "k=2#b"} {
			expect(t, "the retry", c.produce(rows(part))[0].code, 0)
		}
		expect(t, "values", r.values(t), "312")
	})
}
