package nonidempotent_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Oncegate is killed before it knows whether a batch is stored. The client sends the records
// again, in some form. They are stored once.
func TestKilledWithABatchInFlight(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retry  Batch
		offset int64
		end    int64
	}{
		"same bytes":           {Plain(0, "ab", 7), 0, 2},
		"other timestamps":     {Plain(0, "ab", 9), 0, 2},
		"joined with new ones": {Plain(0, "abc", 7), 0, 3},
		"a part":               {Plain(0, "a", 7), 0, 2},
	} {
		for _, stored := range []bool{true, false} {
			t.Run(name+map[bool]string{true: ", stored", false: ", lost"}[stored], func(t *testing.T) {
				broker := NewBroker(t)
				first := NewJournaled(t, broker, t.TempDir())
				var arrived atomic.Bool
				release := make(chan struct{})
				broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
					broker.SleepControl(func() { arrived.Store(true); <-release })
					if stored {
						return nil, nil, false
					}
					return Refusal(req, 6), nil, true
				})
				client := first.Dial(t)
				id := client.Send(ProduceRequest(9, 1, Plain(0, "ab", 7)))
				Eventually(t, "it is on its way", arrived.Load)
				second := first.Kill(t)
				close(release)
				client.Receive(ProduceRequest(9, 1), id)
				client = second.Dial(t)
				Expect(t, "retry", client.Produce(ProduceRequest(9, 1, c.retry)), []Answer{{0, 0, c.offset}})
				Expect(t, "log end", client.End(0), c.end)
				Expect(t, "others go on", client.Produce(ProduceRequest(9, 1, Plain(0, "x", 20)))[0].Offset, c.end)
			})
		}
	}
}

// Oncegate is killed while batches are in flight, and their clients never come back. The next
// process stores them by itself, in their order, before anything newer of the same client. That also
// works if it is killed before it has done so.
func TestBatchesOfClientsThatAreGone(t *testing.T) {
	t.Parallel()
	first, c, handled := NewUnansweredBehind(t, []bool{false, false, false})
	broker := first.Broker
	for _, records := range []string{"a", "bc", "d"} {
		c.Send(ProduceRequest(9, 1, Plain(0, records, Recent)))
	}
	Eventually(t, "all are on their way", handled)
	var refused atomic.Int32
	var ready atomic.Bool
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		if ready.Load() {
			return nil, nil, false
		}
		refused.Add(1)
		return Refusal(req, wire.NotEnoughReplicas), nil, true
	})
	second := first.Kill(t)
	Eventually(t, "the next process sends them again", func() bool { return refused.Load() > 0 })
	third := second.Kill(t)
	ready.Store(true)
	Expect(t, "a newer message", third.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "x", 20))), []Answer{{0, 0, 5}})
	var stored []string
	for _, r := range third.ReadLog(t, 6) {
		stored = append(stored, string(r.Value))
	}
	Expect(t, "log", stored, []string{"w", "a", "b", "c", "d", "x"})
}

// A program makes up its client id, and is restarted with Oncegate. What the next process sends again must not be stored
// behind that program's newer values.
func TestBatchesThatAreSentAgainStayAheadOfOtherClients(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		acks         int16
		isIdempotent bool
		change       func(*proxy.Config)
	}{
		"plain":              {1, false, func(*proxy.Config) {}},
		"idempotent":         {-1, true, func(*proxy.Config) {}},
		"acks=0":             {0, false, func(c *proxy.Config) { c.RaiseAcks0 = false }},
		"acks=0 with stamps": {0, false, func(c *proxy.Config) { c.RaiseAcks0 = true }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, old, handled := NewUnansweredBehind(t, []bool{false})
			old.Send(ProduceRequest(9, 1, Plain(0, "open", Recent)))
			Eventually(t, "it is on its way", handled)
			var ready atomic.Bool
			first.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				first.Broker.KeepControl()
				h, _ := wire.PeekBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
				if ready.Load() || h.RecordCount == 1 {
					return nil, nil, false
				}
				return Refusal(req, wire.NotEnoughReplicas), nil, true
			})
			second := NewJournaled(t, first.Broker, first.Snapshot(t), Patient, c.change)
			other, newer := second.DialAs(t, second.BrokerAddr, "other"), Plain(0, "x", Recent)
			Expect(t, "another partition", other.Produce(ProduceRequest(9, 1, Plain(1, "y", Recent))), []Answer{{1, 0, 0}})
			Expect(t, "the control: Kafka takes newer values", second.Direct(t).Produce(ProduceRequest(9, 1, Plain(0, "-", Recent)))[0].Code, 0)
			if c.isIdempotent {
				newer.PID, newer.Epoch, newer.First = other.ProducerID(), 0, 0
			}
			other.Send(ProduceRequest(9, c.acks, newer))
			if c.acks == 0 {
				other.Conn.Close()
			}
			time.Sleep(overdue) // time to overtake
			ready.Store(true)
			direct := second.Direct(t)
			Eventually(t, "all are stored", func() bool { return direct.End(0) == 7 })
			Expect(t, "log", direct.Values(), "w-openx")
		})
	}
}

// The retry was written into the slot of a batch that an earlier process had left. A second
// restart comes before the client's machine has acknowledged the answer. The next equal
// message must be stored.
func TestSpentBetweenTwoRestarts(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	r := NewJournaled(t, broker, t.TempDir())
	var arrived atomic.Bool
	release := make(chan struct{})
	broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.SleepControl(func() { arrived.Store(true); <-release })
		return nil, nil, false
	})
	c := r.Dial(t)
	c.Send(ProduceRequest(9, 1, Plain(0, "a", 7)))
	Eventually(t, "it is on its way", arrived.Load)
	second := r.Kill(t)
	close(release)
	Expect(t, "retry", second.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	third := second.Kill(t)
	Expect(t, "the next one", third.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 1}})
}

// A retry was answered, and its client continues. After a restart, the copy that paid for that
// success must not pay again: the next equal message is stored.
func TestSpentBeforeARestart(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	r := NewJournaled(t, broker, t.TempDir())
	r.HangUp(t, r.Dial(t), Plain(0, "a", 7))
	open := r.Kill(t)
	Expect(t, "retry", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	r = r.Kill(t)
	Expect(t, "the next one", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 1}})
	// The control: a copy that had not paid when the process ended still pays after it.
	Expect(t, "a retry after a restart", open.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
}

// A batch is answered with an error, and another one in the same request with success. After a
// restart the first one must still be open.
func TestErrorBesideASuccessOutlivesARestart(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	r := NewJournaled(t, broker, t.TempDir())
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := Refusal(req, InDoubt).(*kmsg.ProduceResponse)
		stored := &resp.Topics[0].Partitions[1]
		stored.ErrorCode, stored.BaseOffset = 0, 0
		return resp, nil, true
	})
	Expect(t, "answers", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", 7), Plain(1, "z", 7))), []Answer{{0, InDoubt, -1}, {1, 0, 0}})
	Expect(t, "open copies", r.Kill(t).OpenCopies(), 1)
}

// Nobody knows whether a batch of two records is stored. One of them is sent again. Oncegate
// is killed while it writes that record into the batch's slot. Then the other record is sent
// again: it isn't stored yet.
func TestKilledWhileAPartIsStored(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	first := NewJournaled(t, broker, t.TempDir())
	c := first.Dial(t)
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
	Expect(t, "both", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 7))), []Answer{{0, InDoubt, -1}})
	first.ForgetChains()
	release := make(chan struct{})
	held := first.HoldProduce(release)
	id := c.Send(ProduceRequest(9, 1, Plain(0, "a", 7)))
	<-held
	second := first.Kill(t)
	close(release)
	c.Receive(ProduceRequest(9, 1), id) // until it is stored
	c = second.Dial(t)
	Expect(t, "the other", c.Produce(ProduceRequest(9, 1, Plain(0, "b", 7)))[0].Code, 0)
	Expect(t, "log end", c.End(0), 2)
}

// The client names its topic by an id that it has learnt before Oncegate was started. Its batch
// in flight is sent again after a kill, like any other.
func TestBatchByTopicIDIsSentAfterAKill(t *testing.T) {
	t.Parallel()
	first, c, handled := NewUnanswered(t, []bool{false})
	c.Send(first.ByID(ProduceRequest(13, 1, Plain(0, "a", 7))))
	Eventually(t, "it is on its way", handled)
	second := first.Kill(t)
	Expect(t, "a newer message", second.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "x", 20))), []Answer{{0, 0, 1}})
}

// Several clients have a batch for one partition in flight at a kill. Of a request that names a partition twice, Kafka
// stores only one batch.
func TestKilledWithSeveralClientsOfAPartition(t *testing.T) {
	t.Parallel()
	first, _, handled := NewUnanswered(t, []bool{false, false, false})
	for _, name := range []string{"a", "b", "c"} {
		first.DialAs(t, first.Addr().String(), name).Send(ProduceRequest(9, 1, Plain(0, name, 7)))
	}
	Eventually(t, "all are on their way", handled)
	first.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		first.Broker.KeepControl()
		Expect(t, "batches in a request", len(req.(*kmsg.ProduceRequest).Topics[0].Partitions), 1)
		return nil, nil, false
	})
	second := first.Kill(t)
	Eventually(t, "all are stored", func() bool { return second.Stats().Rescued.Load() == 3 })
}
