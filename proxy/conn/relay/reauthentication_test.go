package relay_test

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/upstream"
)

// Before the authentication of an upstream connection ends, another connection replaces it.
// Requests in flight are answered first, new ones wait, and nothing is sent twice.
func TestUpstreamConnectionIsRenewed(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig()
		c := r.Dial(t)
		pid := c.ProducerID()
		release := make(chan struct{})
		held := r.HoldProduce(release)
		s := r.TheSession(t)
		first := ProduceRequest(9, -1, Batch{PID: pid, Count: 1})
		firstID := c.Send(first)
		<-held
		old := endsInFlight(t, s, 100*time.Millisecond)
		second := ProduceRequest(9, -1, Batch{PID: pid, First: 1, Count: 1})
		secondID := c.Send(second)
		local := c.Send(first) // a retry: Oncegate itself answers, in the order of the requests
		time.Sleep(time.Second)
		if s.Upstream() != old {
			t.Error("the connection was replaced with a request in flight")
		}
		close(release)
		Expect(t, "first", AnswersOf(c.Receive(first, firstID)), []Answer{{0, 0, 0}})
		Expect(t, "second", AnswersOf(c.Receive(second, secondID)), []Answer{{0, 0, 1}})
		Expect(t, "the retry", AnswersOf(c.Receive(first, local)), []Answer{{0, 0, 0}})
		if s.Upstream() == old {
			t.Error("the connection was not replaced")
		}
		Expect(t, "sent again", r.Stats().Resent.Load(), 0)
		Expect(t, "broken connections", r.Stats().Reconnects.Load(), 0)
		Expect(t, "log end", c.End(0), 2)
	})
}

// A connection that breaks while its renewal waits for answers is repaired as usual.
func TestConnectionBreaksWhileItIsRenewed(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	release := make(chan struct{})
	held := r.HoldProduce(release)
	s := r.TheSession(t)
	req := ProduceRequest(9, -1, Batch{PID: pid, Count: 1})
	id := c.Send(req)
	<-held
	old := endsInFlight(t, s, 50*time.Millisecond)
	old.Close()
	Eventually(t, "it is sent again", func() bool { return r.Stats().Resent.Load() == 1 })
	close(release)
	Expect(t, "produce", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 0}})
	Expect(t, "log end", c.End(0), 1)
}

// A slow client may keep the answer goroutine away from a new connection until that is renewed, too.
func TestRenewedTwiceWhileAClientIsSlow(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	Expect(t, "first", c.Produce(ProduceRequest(9, -1, Batch{PID: pid, Count: 1})), []Answer{{0, 0, 0}})
	s := r.TheSession(t)
	s.OutboxMu.Lock() // as if an answer were being written
	goOn := sync.OnceFunc(s.OutboxMu.Unlock)
	defer goOn()
	old := s.EndsIn(time.Millisecond)
	Eventually(t, "the connection is replaced", func() bool { return s.Upstream() != old })
	req := ProduceRequest(9, -1, Batch{PID: pid, First: 1, Count: 1})
	id := c.Send(req)
	Eventually(t, "the request is written", func() bool { return r.Unanswered() == 1 })
	endsInFlight(t, s, time.Millisecond)
	goOn()
	Expect(t, "second", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 1}})
	Expect(t, "sent again", r.Stats().Resent.Load(), 0)
}

// Whatever is in flight when a connection is replaced, each request gets its answer, in order.
func TestRenewedOverAndOver_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	s := r.TheSession(t)
	const flight = 4
	request := func(i int32) *kmsg.ProduceRequest {
		return ProduceRequest(9, -1, Batch{PID: pid, First: i, Count: 1})
	}
	before, sent := c.Next, int32(0)
	response := func(i int32) {
		Expect(t, "answer", AnswersOf(c.Receive(request(i), before+1+i)), []Answer{{0, 0, int64(i)}})
	}
	for renewals, up := 0, s.EndsIn(5*time.Millisecond); sent < 800 || renewals < 5; sent++ {
		if sent == 100_000 {
			t.Fatalf("%d renewals, want at least 5", renewals)
		}
		c.Send(request(sent))
		if sent >= flight {
			response(sent - flight)
		}
		if s.Upstream() != up {
			renewals++
			up = s.EndsIn(5 * time.Millisecond)
		}
	}
	for i := sent - flight; i < sent; i++ {
		response(i)
	}
	Expect(t, "sent again", r.Stats().Resent.Load(), 0)
	Expect(t, "log end", c.End(0), int64(sent))
}

// A slow broker has not handled a message with acks=0 yet. The next one must not overtake it on
// the new connection.
func TestRenewalKeepsTheOrderWithoutAcks(t *testing.T) {
	t.Parallel()
	for name, renew := range map[string]bool{"one connection": false, "renewed": true} {
		t.Run(name, func(t *testing.T) {
			broker := fake.Start(t)
			arrived, handled := make(chan struct{}), make(chan string, 2)
			slow := ListenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
				go io.Copy(client, server)
				for {
					switch request, err := ReadFrame(client); {
					case err != nil:
						return
					case bytes.Contains(request, Plain(0, "a", 7).Encode()):
						close(arrived)
						time.Sleep(200 * time.Millisecond)
						handled <- "a"
					case bytes.Contains(request, Plain(0, "b", 7).Encode()):
						handled <- "b"
					default:
						WriteFrame(server, request)
					}
				}
			})
			r := NewRigBefore(t, broker, []string{slow}, func(c *proxy.Config) { c.GiveUp = time.Minute })
			r.BrokerAddr = r.Addr().String()
			c := r.Dial(t)
			c.Send(ProduceRequest(9, 0, Plain(0, "a", 7)))
			<-arrived
			if s := r.TheSession(t); renew {
				old := s.EndsIn(time.Millisecond)
				Eventually(t, "the connection is replaced", func() bool { return s.Upstream() != old })
			}
			c.Send(ProduceRequest(9, 0, Plain(0, "b", 7)))
			Eventually(t, "both are handled", func() bool { return len(handled) == 2 })
			Expect(t, "order", <-handled+<-handled, "ab")
		})
	}
}

// After a message with acks=0, a renewal waits until the broker closes the old connection. Kafka
// can miss the end of TLS, and then closes only at the end of TCP. A broker that hangs never
// closes. In all cases the next message must be stored.
func TestRenewalWithoutAcksEnds(t *testing.T) {
	t.Parallel()
	for name, peer := range map[string]struct {
		giveUp time.Duration
		linger func(*testing.T, net.Conn)
	}{
		"closes at the end of TLS": {time.Minute, func(*testing.T, net.Conn) {}},
		"closes at the end of TCP": {time.Minute, func(_ *testing.T, c net.Conn) { io.Copy(io.Discard, c) }},
		"never closes":             {50 * time.Millisecond, func(t *testing.T, _ net.Conn) { <-t.Context().Done() }},
	} {
		t.Run(name, func(t *testing.T) {
			ca, _, pair := WritePair(t, t.TempDir(), "broker")
			r := NewRig(t, func(c *proxy.Config) {
				c.Bootstrap = []string{ListenBefore(t, c.Bootstrap[0], func(client, server net.Conn) {
					secured := tls.Server(client, &tls.Config{Certificates: []tls.Certificate{pair}})
					go io.Copy(secured, server)
					io.Copy(server, secured)
					peer.linger(t, client)
				})}
				c.Dialer = upstream.NewDialer(upstream.Config{TLS: &certs.Files{CAFile: ca}, DialTimeout: time.Minute, Log: c.Log})
				c.GiveUp = peer.giveUp
			})
			r.BrokerAddr = r.Addr().String()
			c := r.Dial(t)
			end := func() int64 { return r.Broker.PartitionInfo(Topic, 0).HighWatermark }
			c.Send(ProduceRequest(9, 0, Plain(0, "a", 7)))
			Eventually(t, "the first message is stored", func() bool { return end() == 1 })
			s := r.TheSession(t)
			old := s.EndsIn(time.Millisecond)
			Eventually(t, "the connection is replaced", func() bool { return s.Upstream() != old })
			c.Send(ProduceRequest(9, 0, Plain(0, "b", 7)))
			Eventually(t, "the next message is stored", func() bool { return end() == 2 })
		})
	}
}

// endsInFlight is EndsIn with a request in flight. It waits until the renewal waits for the answer.
func endsInFlight(t *testing.T, s *Session, d time.Duration) (up net.Conn) {
	t.Helper()
	up = s.EndsIn(d)
	Eventually(t, "the renewal waits for the answer", func() bool { return s.RenewalWaits() })
	return up
}
