package proxy

import (
	"encoding/binary"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/tap"
	"github.com/oncegate/oncegate/test/tier"
)

// One partition of a request is a retry of an open copy, and is answered as stored. The broker
// is silent about the other partition, so the client gets an error for that. The copy has paid
// for the success: the next equal message must be stored.
func TestSuccessBesideAnError(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig(func(c *Config) { c.GiveUp = 500 * time.Millisecond })
		r.hangUp(t, r.dial(t), plain(0, "a", 7))
		c := r.dial(t)
		release := make(chan struct{})
		r.holdProduce(release)
		req := produceRequest(9, 1, plain(0, "a", 7), plain(1, "b", 7))
		id := c.send(req)
		r.needMemory(t)
		expect(t, "retry beside another batch", answersOf(c.receive(req, id)), []answerOf{{0, 0, 0}, {1, 7, -1}})
		close(release)
		expect(t, "another equal message", r.dial(t).produce(produceRequest(9, 1, plain(0, "a", 8))), []answerOf{{0, 0, 1}})
	})
}

// newHoldingRig has a broker of the given version. On connections to the bootstrap address,
// answers to Produce requests are delayed until release is closed.
func newHoldingRig(t *testing.T, version *kversion.Versions, change ...func(*Config)) (r *rig, release chan struct{}) {
	t.Helper()
	broker := newBroker(t, kfake.MaxVersions(version))
	release = make(chan struct{})
	addr := listenBefore(t, broker.ListenAddrs()[0], holdAnswers(t, release))
	return newRigBefore(t, broker, []string{addr}, change...), release
}

// holdAnswers delays the answers to Produce requests until release is closed.
func holdAnswers(t *testing.T, release <-chan struct{}) tap.Handler {
	return tap.EachRequest(func(x *tap.Exchange) {
		answer := x.Forward()
		if x.Key == kmsg.Produce {
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
		x.Answer(answer)
	})
}

// The brokers have no topic ids. Two programs with one client id disconnect after sending
// equal messages. Then the topic is deleted and created again. There must be no success
// without a copy in the new topic.
func TestTwoCopiesOfAFormerTopic(t *testing.T) {
	t.Parallel()
	r, release := newHoldingRig(t, kversion.V2_6_0()) // no topic ids
	expect(t, "before", r.dial(t).produce(produceRequest(8, 1, plain(1, "x", 1)))[0].code, 0)
	r.addr = r.Addr().String()
	var clients []*testClient
	for i := range 2 {
		c := r.dial(t)
		c.send(produceRequest(8, 1, plain(0, "a", 7)))
		eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == uint64(i)+2 })
		clients = append(clients, c)
	}
	for _, c := range clients {
		c.conn.Close()
	}
	eventually(t, "both are open", func() bool { return r.OpenCopies() == 2 })
	close(release)
	direct := r.direct(t)
	eventually(t, "both are stored", func() bool { return direct.end(0) == 2 })
	r.awaitSessions(t, 1) // Oncegate has the answers
	r.remakeTopic(t)
	c := r.dial(t)
	expect(t, "in the new topic", c.produce(produceRequest(8, 1, plain(0, "a", 7)))[0].code, 0)
	expect(t, "log end", direct.end(0), 1)
}

// The brokers have no topic ids. While a retry waits for its original, another client writes
// to a partition that doesn't exist. So the topic gets another handle. The new record in the
// retry must be stored.
func TestHandleChangesUnderARetry(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		broker, release := b.newBroker(kfake.MaxVersions(kversion.V2_6_0())), make(chan struct{}) // no topic ids
		r := b.newRigBefore(broker, []string{b.listenBefore(broker.ListenAddrs()[0], holdAnswers(t, release))})
		c := r.dial(t) // over the broker's own address
		expect(t, "before", c.produce(produceRequest(8, 1, plain(0, "xy", 1))), []answerOf{{0, 0, 0}})
		r.addr = r.Addr().String()
		gone := r.dial(t)
		gone.send(produceRequest(8, 1, plain(0, "a", 7)))
		eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == 2 })
		gone.conn.Close()
		eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
		id := c.send(produceRequest(8, 1, plain(0, "an", 7)))
		synctest.Wait()
		r.addr = "127.0.0.1:" + strconv.Itoa(r.cfg.BrokerBase)
		other := r.dial(t)
		other.name = "other"
		expect(t, "partition that isn't there", other.produce(produceRequest(8, 1, plain(99, "z", 7)))[0].code, 3)
		close(release)
		expect(t, "retry", answersOf(c.receive(produceRequest(8, 1), id))[0].code, 0)
		if end := c.end(0); end < 4 {
			t.Errorf("the log has %d records: n was acknowledged, but is not stored", end)
		}
	})
}

// The brokers have no topic ids, and a partition gets 70 MB a minute. A retry is still
// recognised.
func TestRetryOnABusyPartition(t *testing.T) {
	tier.WithoutRace(t)
	t.Parallel()
	r, release := newHoldingRig(t, kversion.V2_6_0())
	now, direct := time.Now().UnixMilli(), r.direct(t)
	const others = 70
	for i := range int64(others) {
		b, req := bigBatch(i, 1_000_000), produceRequest(8, 1, testBatch{})
		binary.BigEndian.PutUint64(b[27:], uint64(now)) // the first timestamp, and the last
		binary.BigEndian.PutUint64(b[35:], uint64(now))
		wire.SealBatch(b)
		req.Topics[0].Partitions[0].Records = b
		expect(t, "another message", direct.produce(req)[0].code, 0)
	}
	r.addr = r.Addr().String()
	c, req := r.dial(t), produceRequest(8, 1, plain(0, "a", now))
	c.send(req)
	eventually(t, "it is stored", func() bool { return direct.end(0) == others+1 })
	c.conn.Close()
	eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	close(release)
	eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	expect(t, "retry", r.dial(t).produce(req), []answerOf{{0, 0, others}})
	expect(t, "log end", direct.end(0), others+1)
}

// A retry that goes into the slot of its original is counted like one that is left out.
func TestRetryIntoItsSlotIsCounted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
	expect(t, "original", c.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 7, -1}})
	expect(t, "retry", c.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	expect(t, "counted", r.Stats().Confirmed.Load(), 1)
}
