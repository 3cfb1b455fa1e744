package ids_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Oncegate is killed. Kafka alone would recognise an idempotent producer's retries, so they are
// stored once. An equal new message is no retry.
func TestIdempotentProducerAcrossAKill(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		batches []string // the last one is new; all before it are sent again
		retried int      // from this one on
		want    string
	}{
		"from the first batch":    {[]string{"ab", "c", "d"}, 0, "abcd"},
		"in the middle":           {[]string{"ab", "c", "d", "e"}, 1, "abcde"},
		"equal ones without ids":  {[]string{"X", "X", "XX", "X"}, 1, "XXXXX"},
		"after one was left out":  {[]string{"ab", "b", "ac", "d", "e"}, 2, "abcde"},
		"the first one shortened": {[]string{"aab", "c", "d"}, 0, "abcd"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t, ByHeader)
			p := Idempotent{PID: r.Dial(t).ProducerID()}
			var all []Batch
			first := int32(0)
			for _, letters := range c.batches {
				all, first = append(all, p.Batch(first, letters)), first+int32(len(letters))
			}
			for _, b := range all[:len(all)-1] {
				Expect(t, "before", r.Insist(t, b).Code, 0)
			}
			r = r.AfterKill(t, ByHeader)
			for _, b := range all[c.retried:] {
				Expect(t, "after", r.Insist(t, b).Code, 0)
			}
			Expect(t, "log", r.Values(t), c.want)
		})
	}
}

// The messages have no timestamps, so the log can't be searched by time.
func TestIdempotentProducerWithoutTimestamps(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	p := Idempotent{PID: r.Dial(t).ProducerID()}
	send := func(first int32, letters string) {
		b := p.Batch(first, letters)
		b.Timestamp = -1
		Expect(t, letters, r.Insist(t, b).Code, 0)
	}
	send(0, "ab")
	send(2, "ac")
	r = r.AfterKill(t, ByHeader)
	send(2, "ac")
	Expect(t, "log", r.Values(t), "abc")
}

// A batch of the killed process reaches the broker only after its retry.
func TestIdempotentBatchInFlightAtAKill(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ second, late, want string }{
		"with ids":               {"b", "cd", "abcd"},
		"without ids":            {"X", "XX", "aXXX"},
		"after one was left out": {"a", "cd", "acd"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t, ByHeader)
			old := r.Dial(t)
			p := Idempotent{PID: old.ProducerID()}
			for first, letters := range []string{"a", c.second} {
				Expect(t, "before", old.Produce(ProduceRequest(9, -1, p.Batch(int32(first), letters)))[0].Code, 0)
			}
			held, release := r.HoldOne(kmsg.Produce)
			late := ProduceRequest(9, -1, p.Batch(2, c.late))
			id := old.Send(late)
			<-held
			Expect(t, "the retry", r.AfterKill(t, ByHeader).Insist(t, p.Batch(2, c.late)).Code, 0)
			release()
			old.Receive(late, id)
			Expect(t, "log", r.Values(t), c.want)
		})
	}
}

// An id is pending, and its producer begins a new epoch.
func TestPendingIDOfAnOldEpoch(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	c := r.Dial(t)
	p := Idempotent{PID: c.ProducerID()}
	refuseNext(r, InDoubt)
	Expect(t, "no success", c.Produce(ProduceRequest(9, -1, p.Batch(0, "a")))[0].Code, InDoubt)
	p.Epoch++
	Expect(t, "a new epoch", c.Produce(ProduceRequest(9, -1, p.Batch(0, "b")))[0].Code, 0)
	Expect(t, "again", r.Insist(t, p.Batch(1, "a")).Code, 0)
	Expect(t, "log", r.Values(t), "ba")
	Expect(t, "unchecked records", r.Stats().IDsUnchecked.Load(), 0)
}

// A retry is joined with the producer's next batch. No repeat is skipped, so there is nothing to warn of.
func TestRetryWithNewRecordsStaysInStep(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	c := r.Dial(t)
	p := Idempotent{PID: c.ProducerID()}
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
	Expect(t, "first attempt", c.Produce(ProduceRequest(9, -1, p.Batch(0, "ab")))[0].Code, InDoubt)
	Expect(t, "retry", c.Produce(ProduceRequest(9, -1, p.Batch(0, "abcd"))), []Answer{{0, 0, 0}})
	Expect(t, "log", r.Values(t), "abcd")
	Expect(t, "notices", len(r.Notices()), 0)
}

// Another program with the same client id has a batch in doubt, which goes first and fails again. So a producer's first batch gets
// that error before its ids are read. librdkafka would take a success for the next batch as one for both.
func TestRuledBatchesFailBehindOneThatFailsWithAChain(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r, lie := NewLyingRig(t, WithCode(InDoubt), ByHeader, store)
		other, c := r.Dial(t), r.Dial(t)
		p := Idempotent{PID: c.ProducerID()}
		send := func(c *Client, b Batch) int16 { return c.Produce(ProduceRequest(9, -1, b))[0].Code }
		lie.TellProduce(lie.F)
		Expect(t, "the other program's batch", send(other, Mixed("X")), InDoubt)
		Expect(t, "the first batch", send(c, p.Batch(0, "a")), InDoubt)
		lie.Off()
		Expect(t, "the next one fails", send(c, p.Batch(1, "b")) != 0, true)
		Expect(t, "both again", []int16{r.Insist(t, p.Batch(0, "a")).Code, r.Insist(t, p.Batch(1, "b")).Code}, []int16{0, 0})
		Expect(t, "values", r.Values(t), "Xab")
	})
}
