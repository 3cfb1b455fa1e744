package proxy

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/upstream"
)

// Before the authentication of an upstream connection ends, another connection replaces it.
// Requests in flight are answered first, new ones wait, and nothing is sent twice.
func TestUpstreamConnectionIsRenewed(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig()
		c := r.dial(t)
		pid := c.producerID()
		release := make(chan struct{})
		held := r.holdProduce(release)
		s := r.theSession(t)
		first := produceRequest(9, -1, testBatch{pid: pid, count: 1})
		firstID := c.send(first)
		<-held
		old := endsInFlight(t, s, 100*time.Millisecond)
		second := produceRequest(9, -1, testBatch{pid: pid, first: 1, count: 1})
		secondID := c.send(second)
		local := c.send(first) // a retry: Oncegate itself answers, in the order of the requests
		time.Sleep(time.Second)
		if s.Upstream() != old {
			t.Error("the connection was replaced with a request in flight")
		}
		close(release)
		expect(t, "first", answersOf(c.receive(first, firstID)), []answerOf{{0, 0, 0}})
		expect(t, "second", answersOf(c.receive(second, secondID)), []answerOf{{0, 0, 1}})
		expect(t, "the retry", answersOf(c.receive(first, local)), []answerOf{{0, 0, 0}})
		if s.Upstream() == old {
			t.Error("the connection was not replaced")
		}
		expect(t, "sent again", r.Stats().Resent.Load(), 0)
		expect(t, "broken connections", r.Stats().Reconnects.Load(), 0)
		expect(t, "log end", c.end(0), 2)
	})
}

// A connection that breaks while its renewal waits for answers is repaired as usual.
func TestConnectionBreaksWhileItIsRenewed(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	release := make(chan struct{})
	held := r.holdProduce(release)
	s := r.theSession(t)
	req := produceRequest(9, -1, testBatch{pid: pid, count: 1})
	id := c.send(req)
	<-held
	old := endsInFlight(t, s, 50*time.Millisecond)
	old.Close()
	eventually(t, "it is sent again", func() bool { return r.Stats().Resent.Load() == 1 })
	close(release)
	expect(t, "produce", answersOf(c.receive(req, id)), []answerOf{{0, 0, 0}})
	expect(t, "log end", c.end(0), 1)
}

// A slow client may keep the answer goroutine away from a new connection until that is renewed, too.
func TestRenewedTwiceWhileAClientIsSlow(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	expect(t, "first", c.produce(produceRequest(9, -1, testBatch{pid: pid, count: 1})), []answerOf{{0, 0, 0}})
	s := r.theSession(t)
	s.OutboxMu.Lock() // as if an answer were being written
	goOn := sync.OnceFunc(s.OutboxMu.Unlock)
	defer goOn()
	old := s.EndsIn(time.Millisecond)
	eventually(t, "the connection is replaced", func() bool { return s.Upstream() != old })
	req := produceRequest(9, -1, testBatch{pid: pid, first: 1, count: 1})
	id := c.send(req)
	eventually(t, "the request is written", func() bool { return r.unanswered() == 1 })
	endsInFlight(t, s, time.Millisecond)
	goOn()
	expect(t, "second", answersOf(c.receive(req, id)), []answerOf{{0, 0, 1}})
	expect(t, "sent again", r.Stats().Resent.Load(), 0)
}

// Whatever is in flight when a connection is replaced, each request gets its answer, in order.
func TestRenewedOverAndOver(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	s := r.theSession(t)
	const flight = 4
	request := func(i int32) *kmsg.ProduceRequest {
		return produceRequest(9, -1, testBatch{pid: pid, first: i, count: 1})
	}
	before, sent := c.next, int32(0)
	answer := func(i int32) {
		expect(t, "answer", answersOf(c.receive(request(i), before+1+i)), []answerOf{{0, 0, int64(i)}})
	}
	for renewals, up := 0, s.EndsIn(5*time.Millisecond); sent < 800 || renewals < 5; sent++ {
		if sent == 100_000 {
			t.Fatalf("%d renewals, want at least 5", renewals)
		}
		c.send(request(sent))
		if sent >= flight {
			answer(sent - flight)
		}
		if s.Upstream() != up {
			renewals++
			up = s.EndsIn(5 * time.Millisecond)
		}
	}
	for i := sent - flight; i < sent; i++ {
		answer(i)
	}
	expect(t, "sent again", r.Stats().Resent.Load(), 0)
	expect(t, "log end", c.end(0), int64(sent))
}

// A slow broker has not handled a message with acks=0 yet. The next one must not overtake it on
// the new connection.
func TestRenewalKeepsTheOrderWithoutAcks(t *testing.T) {
	t.Parallel()
	for name, renew := range map[string]bool{"one connection": false, "renewed": true} {
		t.Run(name, func(t *testing.T) {
			broker := fake.Start(t)
			arrived, handled := make(chan struct{}), make(chan string, 2)
			slow := listenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
				go io.Copy(client, server)
				for {
					switch request, err := readFrame(client); {
					case err != nil:
						return
					case bytes.Contains(request, plain(0, "a", 7).encode()):
						close(arrived)
						time.Sleep(200 * time.Millisecond)
						handled <- "a"
					case bytes.Contains(request, plain(0, "b", 7).encode()):
						handled <- "b"
					default:
						writeFrame(server, request)
					}
				}
			})
			r := newRigBefore(t, broker, []string{slow}, func(c *Config) { c.GiveUp = time.Minute })
			r.addr = r.Addr().String()
			c := r.dial(t)
			c.send(produceRequest(9, 0, plain(0, "a", 7)))
			<-arrived
			if s := r.theSession(t); renew {
				old := s.EndsIn(time.Millisecond)
				eventually(t, "the connection is replaced", func() bool { return s.Upstream() != old })
			}
			c.send(produceRequest(9, 0, plain(0, "b", 7)))
			eventually(t, "both are handled", func() bool { return len(handled) == 2 })
			expect(t, "order", <-handled+<-handled, "ab")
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
			ca, _, pair := writePair(t, t.TempDir(), "broker")
			r := newRig(t, func(c *Config) {
				c.Bootstrap = []string{listenBefore(t, c.Bootstrap[0], func(client, server net.Conn) {
					secured := tls.Server(client, &tls.Config{Certificates: []tls.Certificate{pair}})
					go io.Copy(secured, server)
					io.Copy(server, secured)
					peer.linger(t, client)
				})}
				c.Dialer = upstream.NewDialer(upstream.Config{TLS: &upstream.TLS{CAFile: ca}, DialTimeout: time.Minute, Log: c.Log})
				c.GiveUp = peer.giveUp
			})
			r.addr = r.Addr().String()
			c := r.dial(t)
			end := func() int64 { return r.broker.PartitionInfo(testTopic, 0).HighWatermark }
			c.send(produceRequest(9, 0, plain(0, "a", 7)))
			eventually(t, "the first message is stored", func() bool { return end() == 1 })
			s := r.theSession(t)
			old := s.EndsIn(time.Millisecond)
			eventually(t, "the connection is replaced", func() bool { return s.Upstream() != old })
			c.send(produceRequest(9, 0, plain(0, "b", 7)))
			eventually(t, "the next message is stored", func() bool { return end() == 2 })
		})
	}
}
