package nonidempotent_test

import (
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// A broker reads what a connection has sent even long after its end. So no mark may wait there.

// throttle passes on a Produce request of version 9, and then does not read its connection for a while, as a quota makes Kafka do.
func throttle(x *tap.Exchange, pause time.Duration) {
	answer := x.Forward()
	resp, _ := wire.DecodeResponse(int16(kmsg.Produce), 9, slices.Clone(answer))
	resp.(*kmsg.ProduceResponse).ThrottleMillis = int32(pause.Milliseconds())
	x.Answer(resp.AppendTo(answer[:5]))
	time.Sleep(pause)
}

// A client gives up while its connection is not read, retries over a new one, and sends a newer value.
func TestMarkDoesNotWaitAtTheBroker(t *testing.T) {
	t.Parallel()
	const pause = 4 * time.Second
	for name, c := range map[string]struct {
		stall    func(*tap.Exchange)
		isAnswer bool // the first request is answered at once
	}{
		"a quota":                    {func(x *tap.Exchange) { throttle(x, pause) }, true},
		"a slow request ahead of it": {func(x *tap.Exchange) { answer := x.Forward(); time.Sleep(pause); x.Answer(answer) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker := compacted(t, NewBroker(t))
			var hasStalled, hasEnded atomic.Bool
			addr := ListenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
				isStalled := false
				tap.EachRequest(func(x *tap.Exchange) {
					if x.Key != kmsg.Produce || hasStalled.Swap(true) {
						x.Pass()
						return
					}
					isStalled = true
					c.stall(x)
				})(deaf{client}, server)
				hasEnded.CompareAndSwap(false, isStalled)
			})
			r := NewRigBefore(t, broker, []string{addr}, Patient)
			client, other := r.DialAs(t, r.Addr().String(), "shop"), Plain(1, "w", Recent)
			other.Keyed = true
			id := client.Send(ProduceRequest(9, 1, other))
			if c.isAnswer {
				client.Receive(ProduceRequest(9, 1, other), id)
			}
			Eventually(t, "the connection is stalled", hasStalled.Load)
			client.Send(keyed(1, "a"))
			time.Sleep(stamp.ShortestTimeout)
			client.Conn.Close()

			client = r.DialAs(t, r.Addr().String(), "shop")
			Expect(t, "the retry", client.Produce(keyed(1, "a")), []Answer{{0, 0, 0}})
			Expect(t, "the newer value", client.Produce(keyed(1, "b")), []Answer{{0, 0, 1}})
			Eventually(t, "the broker has read all of the first connection", hasEnded.Load)
			Expect(t, "log", r.Direct(t).Values(), "ab")
		})
	}
}

// deaf is a connection whose writes never fail, so that a tap goes on reading it.
type deaf struct{ net.Conn }

func (c deaf) Write(b []byte) (int, error) {
	c.Conn.Write(b)
	return len(b), nil
}

// The marks of all partitions that have waited go in one request.
func TestMarksThatHaveWaitedShareARequest(t *testing.T) {
	t.Parallel()
	broker := compacted(t, NewBroker(t))
	release := make(chan struct{})
	r := NewRigBefore(t, broker, []string{ListenBefore(t, broker.ListenAddrs()[0], HoldAnswers(t, release))}, Patient)
	client, count := r.DialAs(t, r.Addr().String(), "shop"), r.CountProduces()
	var all []*kmsg.ProduceRequest
	for partition := range int32(3) {
		b := Plain(partition, "a", Recent)
		b.Keyed = true
		all = append(all, ProduceRequest(9, 1, b))
		client.Send(all[partition])
		Eventually(t, "it is taken", func() bool { return r.Unanswered() == len(all) && count() > 0 })
	}
	close(release)
	for i, req := range all {
		Expect(t, "answer", AnswersOf(client.Receive(req, client.Next-int32(len(all)-1-i))), []Answer{{int32(i), 0, 0}})
	}
	Expect(t, "requests", count(), 2)
}

// Kafka is 50 ms away. A client keeps five requests in flight, as Java does. They share one round trip, and don't take two.
func TestMarksOfOneWindowLeaveTogether(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		const window, rounds = 5, 10
		broker := b.NewBroker()
		var requests atomic.Int32
		addr := b.ListenBefore(broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
			if x.Key == kmsg.Produce {
				requests.Add(1)
				time.Sleep(50 * time.Millisecond)
			}
			x.Pass()
		}))
		r := b.NewRigBefore(broker, []string{addr})
		setTopic(r.Direct(t), "cleanup.policy", "compact")
		client := r.DialAs(t, r.Addr().String(), "shop")
		for range window {
			client.Send(keyed(1, "a"))
		}
		for range window * rounds {
			Expect(t, "error", AnswersOf(client.Receive(keyed(1, "a"), client.Next-window+1))[0].Code, wire.None)
			time.Sleep(100 * time.Microsecond)
			client.Send(keyed(1, "a"))
		}
		Expect(t, fmt.Sprint("about one request for each window, not ", requests.Load()), requests.Load() <= rounds+2, true)
	})
}
