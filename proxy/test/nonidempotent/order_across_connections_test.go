package proxy

import (
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/test/batches"
	"github.com/oncegate/oncegate/test/tap"
	"github.com/oncegate/oncegate/test/wait"
)

// The upstream connection of a session dies at its first request about data (a firewall has forgotten
// it, or the broker restarts). The client's first message must be stored, and the client notices nothing.
func TestFirstMessageOverADeadConnection(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	var killed atomic.Bool
	addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if isFromTest(x.Request) && (x.Key == kmsg.Metadata || x.Key == kmsg.Produce) && !killed.Swap(true) {
			x.Cut()
		}
		x.Pass()
	}))
	r := newRigBefore(t, broker, []string{addr})
	r.addr = r.Addr().String()
	c := r.dial(t)
	c.ask(func() kmsg.Request { q := kmsg.NewPtrApiVersionsRequest(); return q }())
	r.theSession(t)
	expect(t, "first message", c.produce(produceRequest(9, 1, plain(0, "x", 1))), []answerOf{{0, 0, 0}})
}

// Other clients with the same client id close their half of the connection, and have not read their last
// answer. An idempotent client must not wait for that.
func TestIdempotentClientWaitsForNoOthers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	batch := func(first int32) *kmsg.ProduceRequest {
		return produceRequest(9, -1, testBatch{partition: 0, pid: pid, first: first, count: 1})
	}
	expect(t, "before", c.produce(batch(0)), []answerOf{{0, 0, 0}})
	r.mustNotWaitForOthers(t, 3, func(n int64) {
		expect(t, "idempotent client", c.produce(batch(int32(n))), []answerOf{{0, 0, n}})
	})
}

// endUnread connects a client that gets a large answer, does not read it, and closes its half of the
// connection. Oncegate then waits for some seconds to learn what this client receives.
func (r *rig) endUnread(t *testing.T) *session {
	t.Helper()
	const size = 100 << 10
	c := r.dial(t)
	c.conn.(*net.TCPConn).SetReadBuffer(4096)
	c.send(r.answerFetches(size))
	s := r.sessionOf(t, c)
	eventually(t, "the answer is written", func() bool { return s.Taken.Load() > size })
	c.conn.(*net.TCPConn).CloseWrite()
	eventually(t, "the end is noticed", s.Client().Gone.Load)
	return s
}

// mustNotWaitForOthers calls produce while so many other connections end. It fails if Oncegate has stopped
// waiting for what their clients receive when produce returns. n counts the calls, from 1.
func (r *rig) mustNotWaitForOthers(t *testing.T, count int, produce func(n int64)) {
	t.Helper()
	var n int64
	wait.Undisturbed(t, func() error {
		var others []*session
		for range count {
			others = append(others, r.endUnread(t))
		}
		n++
		if produce(n); slices.ContainsFunc(others, func(s *session) bool { return s.Client().Ended.Load() }) {
			return errors.New("the answer came only after the end of another connection was recorded")
		}
		return nil
	})
}

// TestOtherBatchesReplaceValues without the pause: k=2 comes right behind the end of the connection that
// wrote k=1. The log must end with k=1, which the client writes last.
func TestLastValueBehindAnEnd(t *testing.T) {
	t.Parallel()
	const rounds = 20
	for name, newer := range map[string]func(pid int64) *kmsg.ProduceRequest{
		"acks=0":                func(int64) *kmsg.ProduceRequest { return produceValue(0, "2", -1, 0) },
		"with a producer id":    func(pid int64) *kmsg.ProduceRequest { return produceValue(-1, "2", pid, 0) },
		"without a producer id": func(int64) *kmsg.ProduceRequest { return produceValue(1, "2", -1, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			offsets := map[int64]int{} // where the last write of k=1 is, as the client is told
			for range rounds {
				r := newRig(t)
				a, direct := r.dial(t), r.direct(t)
				expect(t, "warm up", a.produce(produceRequest(9, 1, plain(1, "x", 1)))[0].code, 0)
				pid := a.producerID()
				release := make(chan struct{})
				b, held := r.dial(t), r.holdProduce(release)
				b.send(produceValue(1, "1", -1, 0))
				<-held
				b.conn.Close()
				a.send(newer(pid))
				close(release)
				eventually(t, "both are stored", func() bool { return direct.end(0) == 2 })
				eventually(t, "the session has ended", func() bool { return r.sum(func(*session) int { return 1 }) == 1 })
				offsets[r.dial(t).produce(produceValue(1, "1", -1, 0))[0].offset]++
			}
			if lost := offsets[0]; lost > 0 { // k=2 is at offset 1
				t.Errorf("in %d of %d rounds, the log ends with k=2, though the client has written k=1 last, with success", lost, rounds)
			}
		})
	}
}

// A client gets no answer for k=1, then writes k=2 with an idempotency key, and then k=1 again. The log must
// end with k=1.
func TestLastValueBehindAKey(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) {
		c.Keys = keyed.Config{Rules: []keyed.Rule{{Topics: "ord*", By: records.ByHeader, Header: "id"}}, Window: time.Hour, Bytes: 1 << 20}
	})
	r.abandon(t, produceValue(1, "1", -1, 0), func() {})
	record := kmsg.Record{Key: []byte("k"), Value: []byte("2"), Headers: []kmsg.Header{{Key: "id", Value: []byte("x")}}}
	newer := produceRequest(9, 1, testBatch{})
	newer.Topics[0].Partitions[0].Records = batches.Of(batches.Plain(), record)
	c := r.dial(t)
	expect(t, "k=2", c.produce(newer), []answerOf{{0, 0, 1}})
	expect(t, "k=1", c.produce(produceValue(1, "1", -1, 0)), []answerOf{{0, 0, 2}})
}

// The same for a client without a producer id: it must not get an error.
func TestPlainClientWaitsForNoOthers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	expect(t, "before", c.produce(produceRequest(9, 1, plain(0, "x", 1))), []answerOf{{0, 0, 0}})
	r.mustNotWaitForOthers(t, 1, func(n int64) {
		expect(t, "a new message", c.produce(produceRequest(9, 1, plain(0, "y", 2))), []answerOf{{0, 0, n}})
	})
}
