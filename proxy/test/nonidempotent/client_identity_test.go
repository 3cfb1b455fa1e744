package nonidempotent_test

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Oncegate's user may write to a topic but not read it, and Oncegate is killed with a batch in
// flight. The client goes on without an error, and nothing is stored twice.
func TestKilledWithoutTheRightToRead(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		late        bool // the next process does not send the batch again by itself
		retry       string
		offset, end int64
	}{
		"all":          {false, "ab", 0, 2},
		"a part":       {false, "b", 1, 2},
		"all, late":    {true, "ab", 0, 2},
		"a part, late": {true, "b", 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			r, client, handled := NewUnanswered(t, []bool{true})
			r.ForbidReading()
			client.Send(ProduceRequest(9, 1, Plain(0, "ab", 7)))
			Eventually(t, "it is in flight", handled)
			if c.late {
				r = r.KillForLong(t)
			} else {
				r = r.Kill(t)
			}
			client = r.Dial(t)
			Expect(t, "retry", client.Produce(ProduceRequest(9, 1, Plain(0, c.retry, 7))), []Answer{{0, 0, c.offset}})
			Expect(t, "something else", client.Produce(ProduceRequest(9, 1, Plain(0, "c", 7))), []Answer{{0, 0, c.end}})
		})
	}
}

// 400 connections with one client id send equal messages. All are forwarded before the broker
// answers any, and all are stored.
func TestManyConnectionsWithOneClientID(t *testing.T) {
	t.Parallel()
	const count = 400
	r, release := NewHoldingRig(t, kversion.Stable(), func(c *proxy.Config) { c.GiveUp, c.MemoryBudget = time.Minute, 64<<20 })
	r.BrokerAddr = r.Addr().String()
	req, ids := ProduceRequest(9, 1, Plain(0, "a", 7)), make(map[*Client]int32)
	for range count {
		c := r.Dial(t)
		ids[c] = c.Send(req)
	}
	direct := r.Direct(t)
	Eventually(t, "all are stored", func() bool { return direct.End(0) == count })
	Expect(t, "nothing to compare a batch with", r.Receipts.Empty(), true)
	close(release)
	offsets := make(map[int64]bool)
	for c, id := range ids {
		c.Conn.SetDeadline(time.Now().Add(wait.Limit)) // it has waited for all the others
		got := AnswersOf(c.Receive(req, id))[0]
		Expect(t, "code", got.Code, 0)
		offsets[got.Offset] = true
	}
	Expect(t, "different offsets", len(offsets), count)
}

// "localhost" may lead to ::1 first, and to 127.0.0.1 for the retry.
func TestRetryOverAnotherLoopbackAddress(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("no IPv6: ", err)
	}
	l.Close()
	r := NewRig(t, func(c *proxy.Config) { c.Listen, c.AdvertisedHost = "[::]:0", "localhost" })
	six := &Rig{BrokerAddr: net.JoinHostPort("::1", strconv.Itoa(r.Config.BrokerBase))}
	r.HangUp(t, six.Dial(t), Plain(0, "a", 7))
	c := r.Dial(t)
	Expect(t, "retry", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	Expect(t, "log end", c.End(0), 1)
}

// Applications have the same client id and host, and send equal messages one after the other. The
// first one needs a retry for its success. That leaves nothing for the others, though another copy
// is still open.
func TestAnotherApplicationWithTheSameName(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	r.HangUp(t, r.Dial(t), Plain(0, "xa", 7))
	for i, timestamp := range []int64{7, 7, 60_000} {
		c := r.Dial(t)
		Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "a", timestamp))), []Answer{{0, 0, int64(i) + 1}})
		c.Conn.(*net.TCPConn).SetLinger(0)
		c.Conn.Close()
		Eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	}
	Expect(t, "log", r.Values(t), "xaaa")
}
