package nonidempotent_test

import (
	"encoding/binary"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// One partition of a request is a retry of an open copy, and is answered as stored. The client
// gets an error for the other partition. The copy has paid
// for the success: the next equal message must be stored.
func TestSuccessBesideAnError(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig()
		r.HangUp(t, r.Dial(t), Plain(0, "a", 7))
		c := r.Dial(t)
		answerNext(r, InDoubt, func(*kmsg.ProduceResponse) {})
		req := ProduceRequest(9, 1, Plain(0, "a", 7), Plain(1, "b", 7))
		id := c.Send(req)
		Expect(t, "retry beside another batch", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 0}, {1, InDoubt, -1}})
		Expect(t, "another equal message", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", 8))), []Answer{{0, 0, 1}})
	})
}

// The brokers have no topic ids. Two programs with one client id disconnect after sending
// equal messages. Then the topic is deleted and created again. There must be no success
// without a copy in the new topic.
func TestTwoCopiesOfAFormerTopic(t *testing.T) {
	t.Parallel()
	r, release := NewHoldingRig(t, kversion.V2_6_0()) // no topic ids
	Expect(t, "before", r.Dial(t).Produce(ProduceRequest(8, 1, Plain(1, "x", 1)))[0].Code, 0)
	r.BrokerAddr = r.Addr().String()
	var clients []*Client
	for i := range 2 {
		c := r.Dial(t)
		c.Send(ProduceRequest(8, 1, Plain(0, "a", 7)))
		Eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == uint64(i)+2 })
		clients = append(clients, c)
	}
	for _, c := range clients {
		c.Conn.Close()
	}
	Eventually(t, "both are open", func() bool { return r.OpenCopies() == 2 })
	close(release)
	direct := r.Direct(t)
	Eventually(t, "both are stored", func() bool { return direct.End(0) == 2 })
	r.AwaitSessions(t, 1) // Oncegate has the answers
	r.RemakeTopic(t)
	c := r.Dial(t)
	Expect(t, "in the new topic", c.Produce(ProduceRequest(8, 1, Plain(0, "a", 7)))[0].Code, 0)
	Expect(t, "log end", direct.End(0), 1)
}

// The brokers have no topic ids. While a retry waits for its original, another client writes
// to a partition that doesn't exist. So the topic gets another handle. The new record in the
// retry must be stored.
func TestHandleChangesUnderARetry(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		broker, release := b.NewBroker(kfake.MaxVersions(kversion.V2_6_0())), make(chan struct{}) // no topic ids
		r := b.NewRigBefore(broker, []string{b.ListenBefore(broker.ListenAddrs()[0], HoldAnswers(t, release))})
		c := r.Dial(t) // over the broker's own address
		Expect(t, "before", c.Produce(ProduceRequest(8, 1, Plain(0, "xy", 1))), []Answer{{0, 0, 0}})
		r.BrokerAddr = r.Addr().String()
		gone := r.Dial(t)
		gone.Send(ProduceRequest(8, 1, Plain(0, "a", 7)))
		Eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == 2 })
		gone.Conn.Close()
		Eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
		id := c.Send(ProduceRequest(8, 1, Plain(0, "an", 7)))
		synctest.Wait()
		r.BrokerAddr = "127.0.0.1:" + strconv.Itoa(r.Config.BrokerBase)
		other := r.Dial(t)
		other.Name = "other"
		Expect(t, "partition that isn't there", other.Produce(ProduceRequest(8, 1, Plain(99, "z", 7)))[0].Code, 3)
		close(release)
		Expect(t, "retry", AnswersOf(c.Receive(ProduceRequest(8, 1), id))[0].Code, 0)
		if end := c.End(0); end < 4 {
			t.Errorf("the log has %d records: n was acknowledged, but is not stored", end)
		}
	})
}

// The brokers have no topic ids, and a partition gets 70 MB a minute. A retry is still
// recognised.
func TestRetryOnABusyPartition_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	r, release := NewHoldingRig(t, kversion.V2_6_0())
	now, direct := time.Now().UnixMilli(), r.Direct(t)
	const others = 70
	for i := range int64(others) {
		b, req := BigBatch(i, 1_000_000), ProduceRequest(8, 1, Batch{})
		binary.BigEndian.PutUint64(b[27:], uint64(now)) // the first timestamp, and the last
		binary.BigEndian.PutUint64(b[35:], uint64(now))
		wire.SealBatch(b)
		req.Topics[0].Partitions[0].Records = b
		Expect(t, "another message", direct.Produce(req)[0].Code, 0)
	}
	r.BrokerAddr = r.Addr().String()
	c, req := r.Dial(t), ProduceRequest(8, 1, Plain(0, "a", now))
	c.Send(req)
	Eventually(t, "it is stored", func() bool { return direct.End(0) == others+1 })
	c.Conn.Close()
	Eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	close(release)
	Eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	Expect(t, "retry", r.Dial(t).Produce(req), []Answer{{0, 0, others}})
	Expect(t, "log end", direct.End(0), others+1)
}

// A retry that goes into the slot of its original is counted like one that is left out.
func TestRetryIntoItsSlotIsCounted(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
	Expect(t, "original", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, InDoubt, -1}})
	r.ForgetChains()
	Expect(t, "retry", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	Expect(t, "counted", r.Stats().Duplicates.Load(), 1)
}
