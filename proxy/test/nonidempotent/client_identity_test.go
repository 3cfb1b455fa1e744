package proxy

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/test/tier"
	"github.com/oncegate/oncegate/test/wait"
)

// Oncegate's user may write to a topic but not read it, and Oncegate is killed with a batch in
// flight. The client goes on without an error. Only a part of a batch may be stored twice.
func TestKilledWithoutTheRightToRead(t *testing.T) {
	tier.AlsoWithoutRace(t)
	t.Parallel()
	for name, c := range map[string]struct {
		late        bool // the next process does not send the batch again by itself
		retry       string
		offset, end int64
	}{
		"all":          {false, "ab", 0, 2},
		"a part":       {false, "b", 1, 2},
		"all, late":    {true, "ab", 0, 2},
		"a part, late": {true, "b", 2, 3},
	} {
		t.Run(name, func(t *testing.T) {
			r, client, handled := newUnanswered(t, []bool{true})
			r.forbidReading()
			client.send(produceRequest(9, 1, plain(0, "ab", 7)))
			eventually(t, "it is in flight", handled)
			if c.late {
				r = r.killForLong(t)
			} else {
				r = r.kill(t)
			}
			client = r.dial(t)
			expect(t, "retry", client.produce(produceRequest(9, 1, plain(0, c.retry, 7))), []answerOf{{0, 0, c.offset}})
			expect(t, "something else", client.produce(produceRequest(9, 1, plain(0, "c", 7))), []answerOf{{0, 0, c.end}})
		})
	}
}

// 400 connections with one client id send equal messages. All are forwarded before the broker
// answers any, and all are stored.
func TestManyConnectionsWithOneClientID(t *testing.T) {
	t.Parallel()
	const count = 400
	r, release := newHoldingRig(t, kversion.Stable(), func(c *Config) { c.GiveUp, c.MemoryBudget = time.Minute, 64<<20 })
	r.addr = r.Addr().String()
	req, ids := produceRequest(9, 1, plain(0, "a", 7)), make(map[*testClient]int32)
	for range count {
		c := r.dial(t)
		ids[c] = c.send(req)
	}
	direct := r.direct(t)
	eventually(t, "all are stored", func() bool { return direct.end(0) == count })
	expect(t, "nothing to compare a batch with", r.receipts.Empty(), true)
	close(release)
	offsets := make(map[int64]bool)
	for c, id := range ids {
		c.conn.SetDeadline(time.Now().Add(wait.Limit)) // it has waited for all the others
		got := answersOf(c.receive(req, id))[0]
		expect(t, "code", got.code, 0)
		offsets[got.offset] = true
	}
	expect(t, "different offsets", len(offsets), count)
}

// "localhost" may lead to ::1 first, and to 127.0.0.1 for the retry.
func TestRetryOverAnotherLoopbackAddress(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("no IPv6: ", err)
	}
	l.Close()
	r := newRig(t, func(c *Config) { c.Listen, c.AdvertisedHost = "[::]:0", "localhost" })
	six := &rig{addr: net.JoinHostPort("::1", strconv.Itoa(r.cfg.BrokerBase))}
	r.hangUp(t, six.dial(t), plain(0, "a", 7))
	c := r.dial(t)
	expect(t, "retry", c.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	expect(t, "log end", c.end(0), 1)
}

// Applications have the same client id and host, and send equal messages one after the other. The
// first one needs a retry for its success. That leaves nothing for the others, though another copy
// is still open.
func TestAnotherApplicationWithTheSameName(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.hangUp(t, r.dial(t), plain(0, "xa", 7))
	for i, timestamp := range []int64{7, 7, 60_000} {
		c := r.dial(t)
		expect(t, "answer", c.produce(produceRequest(9, 1, plain(0, "a", timestamp))), []answerOf{{0, 0, int64(i) + 1}})
		c.conn.(*net.TCPConn).SetLinger(0)
		c.conn.Close()
		eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	}
	expect(t, "log", r.values(t), "xaaa")
}

// forbidReading makes the broker refuse every Fetch request.
func (r *rig) forbidReading() {
	r.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		topic, part := kmsg.NewFetchResponseTopic(), kmsg.NewFetchResponseTopicPartition()
		topic.Topic, part.ErrorCode = testTopic, 29
		topic.Partitions = append(topic.Partitions, part)
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
}
