package nonidempotent_test

import (
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// The upstream connection of a session dies at its first request about data (a firewall has forgotten
// it, or the broker restarts). The client's first message must be stored, and the client notices nothing.
func TestFirstMessageOverADeadConnection(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	var killed atomic.Bool
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if IsFromTest(x.Request) && (x.Key == kmsg.Metadata || x.Key == kmsg.Produce) && !killed.Swap(true) {
			x.Cut()
		}
		x.Pass()
	}))
	r := NewRigBefore(t, broker, []string{addr})
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t)
	c.Ask(func() kmsg.Request { q := kmsg.NewPtrApiVersionsRequest(); return q }())
	r.TheSession(t)
	Expect(t, "first message", c.Produce(ProduceRequest(9, 1, Plain(0, "x", 1))), []Answer{{0, 0, 0}})
}

// Other clients with the same client id close their half of the connection, and have not read their last
// answer. An idempotent client must not wait for that.
func TestIdempotentClientWaitsForNoOthers(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	batch := func(first int32) *kmsg.ProduceRequest {
		return ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, First: first, Count: 1})
	}
	Expect(t, "before", c.Produce(batch(0)), []Answer{{0, 0, 0}})
	mustNotWaitForOthers(r, t, 3, func(n int64) {
		Expect(t, "idempotent client", c.Produce(batch(int32(n))), []Answer{{0, 0, n}})
	})
}

// endUnread connects a client that gets a large answer, does not read it, and closes its half of the
// connection. Oncegate then waits for some seconds to learn what this client receives.
func endUnread(r *Rig, t *testing.T) *Session {
	t.Helper()
	const size = 100 << 10
	c := r.Dial(t)
	c.Conn.(*net.TCPConn).SetReadBuffer(4096)
	c.Send(r.AnswerFetches(size))
	s := r.SessionOf(t, c)
	Eventually(t, "the answer is written", func() bool { return s.Taken.Load() > size })
	c.Conn.(*net.TCPConn).CloseWrite()
	Eventually(t, "the end is noticed", s.Client().Disconnected.Load)
	return s
}

// mustNotWaitForOthers calls produce while so many other connections end. It fails if Oncegate has stopped
// waiting for what their clients receive when produce returns. n counts the calls, from 1.
func mustNotWaitForOthers(r *Rig, t *testing.T, count int, produce func(n int64)) {
	t.Helper()
	var n int64
	wait.Undisturbed(t, func() error {
		var others []*Session
		for range count {
			others = append(others, endUnread(r, t))
		}
		n++
		if produce(n); slices.ContainsFunc(others, func(s *Session) bool { return s.Client().MissesRecorded.Load() }) {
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
				r := NewRig(t)
				a, direct := r.Dial(t), r.Direct(t)
				Expect(t, "warm up", a.Produce(ProduceRequest(9, 1, Plain(1, "x", 1)))[0].Code, 0)
				pid := a.ProducerID()
				release := make(chan struct{})
				b, held := r.Dial(t), r.HoldProduce(release)
				b.Send(produceValue(1, "1", -1, 0))
				<-held
				b.Conn.Close()
				a.Send(newer(pid))
				close(release)
				Eventually(t, "both are stored", func() bool { return direct.End(0) == 2 })
				Eventually(t, "the session has ended", func() bool { return r.Sum(func(*Session) int { return 1 }) == 1 })
				offsets[r.Dial(t).Produce(produceValue(1, "1", -1, 0))[0].Offset]++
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
	r := NewRig(t, func(c *proxy.Config) {
		c.IDs = idtable.Config{Rules: []idtable.Rule{{Topics: "ord*", By: records.ByHeader, Header: "id"}}, Window: time.Hour, Bytes: 1 << 20}
	})
	abandon(r, t, produceValue(1, "1", -1, 0), func() {})
	record := kmsg.Record{Key: []byte("k"), Value: []byte("2"), Headers: []kmsg.Header{{Key: "id", Value: []byte("x")}}}
	newer := ProduceRequest(9, 1, Batch{})
	newer.Topics[0].Partitions[0].Records = batches.Of(batches.Plain(), record)
	c := r.Dial(t)
	Expect(t, "k=2", c.Produce(newer), []Answer{{0, 0, 1}})
	Expect(t, "k=1", c.Produce(produceValue(1, "1", -1, 0)), []Answer{{0, 0, 2}})
}

// The same for a client without a producer id: it must not get an error.
func TestPlainClientWaitsForNoOthers(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	Expect(t, "before", c.Produce(ProduceRequest(9, 1, Plain(0, "x", 1))), []Answer{{0, 0, 0}})
	mustNotWaitForOthers(r, t, 1, func(n int64) {
		Expect(t, "a new message", c.Produce(ProduceRequest(9, 1, Plain(0, "y", 2))), []Answer{{0, 0, n}})
	})
}
