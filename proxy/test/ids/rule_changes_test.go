package ids_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// The rules change while producers write. The new rule decides from the next batch on. The retries of
// idempotent producers are still recognised, and the broker never refuses their sequences.
func TestRulesChange(t *testing.T) {
	t.Parallel()
	none, content := []idtable.Rule{}, []idtable.Rule{{Topics: Topic, By: records.ByContent}}
	r := NewRuledRig(t, NotFilling, func(c *proxy.Config) { c.IDs.Rules = none })
	stored := int64(0)
	send := func(c *Client, b *Batch, values string, want int64) {
		t.Helper()
		next := Plain(0, values, Recent)
		next.PID, next.Epoch, next.First = b.PID, b.Epoch, b.First
		Expect(t, "answer", c.Produce(ProduceRequest(9, 1, next)), []Answer{{0, 0, want}})
		if b.PID >= 0 {
			b.First++
		}
		stored = max(stored, want+1)
		Expect(t, "log end", c.End(0), stored)
	}
	retry := func(c *Client, b *Batch, values string, want int64) {
		t.Helper()
		b.First--
		send(c, b, values, want)
	}
	begin := func(pid bool) (*Client, *Batch) {
		c, b := r.Dial(t), Plain(0, "", Recent)
		if pid {
			b.PID, b.Epoch, b.First = c.ProducerID(), 0, 0
		}
		return c, &b
	}
	early, earlyBatch := begin(true)
	plainly, plainBatch := begin(false)
	send(early, earlyBatch, "a", 0)
	send(plainly, plainBatch, "a", 1)

	r.SetRules(content)
	retry(early, earlyBatch, "a", 0)
	send(early, earlyBatch, "e", 2)
	send(early, earlyBatch, "e", 2) // it has the new rule
	retry(early, earlyBatch, "e", 2)
	send(plainly, plainBatch, "b", 3)
	send(plainly, plainBatch, "b", 3)
	late, lateBatch := begin(true)
	send(late, lateBatch, "b", 3)
	send(late, lateBatch, "c", 4)

	for _, rules := range [][]idtable.Rule{none, {{Topics: Topic, By: records.ByContent, Observe: true}}, {{Topics: Topic, Header: "id"}}} {
		r.SetRules(content)
		send(late, lateBatch, "c", 4)
		r.SetRules(rules)
		retry(late, lateBatch, "c", 4)
		send(late, lateBatch, "c", stored)
		retry(late, lateBatch, "c", stored-1)
		send(early, earlyBatch, "c", stored)
		send(plainly, plainBatch, "c", stored)
		another, anotherBatch := begin(true)
		send(another, anotherBatch, "c", stored)
	}
}

// An idempotent client began without a rule. A batch of it fails with an error after which Oncegate
// forgets the client's batches. The next one must not get the new rule: it would be stored without
// the one that failed.
func TestProducerKeepsItsRuleAfterAnError(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, func(c *proxy.Config) { c.IDs.Rules = []idtable.Rule{} })
	c := r.Dial(t)
	b := Plain(0, "a", Recent)
	b.PID, b.Epoch, b.First = c.ProducerID(), 0, 0
	Expect(t, "without a rule", c.Produce(ProduceRequest(9, -1, b)), []Answer{{0, 0, 0}})
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 3), nil, true })
	b.First, b.Values = 1, "b"
	Expect(t, "the one that fails", c.Produce(ProduceRequest(9, -1, b)), []Answer{{0, 3, -1}})
	r.SetRules([]idtable.Rule{{Topics: Topic, By: records.ByContent}})
	b.First, b.Values = 2, "c"
	if got := c.Produce(ProduceRequest(9, -1, b)); got[0].Code == 0 {
		t.Errorf("the next one: got %v, want an error", got)
	}
	Expect(t, "log end", r.Direct(t).End(0), 1)
	b.First, b.Values = 1, "b"
	c.Produce(ProduceRequest(9, -1, b)) // it may be held back once, since this broker does not name its producers
	for i, value := range []string{"b", "c", "d", "d"} {
		b.First, b.Values = int32(1+i), value
		Expect(t, "then "+value, c.Produce(ProduceRequest(9, -1, b)), []Answer{{0, 0, min(int64(1+i), 3)}})
	}
}

// Observe sees an id whose message is refused. Enforce must not take it for stored.
func TestObservedIDsAreNotEnforced(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling, func(c *proxy.Config) { c.IDs.Rules[0].Observe = true })
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 10), nil, true })
	Expect(t, "observed", r.Insist(t, Plain(0, "a", Recent)).Code, 10)
	r.SetRules([]idtable.Rule{{Topics: Topic, By: records.ByContent}})
	for range 2 {
		Expect(t, "enforced", r.Insist(t, Plain(0, "a", Recent)), Answer{0, 0, 0})
	}
	Expect(t, "log end", r.Dial(t).End(0), 1)
}
