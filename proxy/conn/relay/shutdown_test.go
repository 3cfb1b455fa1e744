package relay_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/conn/relay"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// beginShutdown returns once the sessions are told to stop. wait fails the test if the shutdown has to
// cut a connection off.
func beginShutdown(r *Rig, t *testing.T) (wait func()) {
	t.Helper()
	within, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	ended := make(chan error, 1)
	go func() { ended <- r.Shutdown(within) }()
	Eventually(t, "Oncegate drains", r.Common.Draining.Load)
	r.Sum(func(s *Session) int { s.Client().Conn.StopReading(); return 0 }) // Shutdown is about to do that
	return func() {
		t.Helper()
		defer cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// A producer is always ahead of its broker. A shutdown ends all the same. The producer reads a
// success for all that is stored, so it sends nothing of that again.
func TestShutdownUnderABusyProducer(t *testing.T) {
	t.Parallel()
	for machine, where := range machines {
		t.Run(machine, func(t *testing.T) {
			r := NewRig(t, Patient)
			where(r)
			c, release := r.Dial(t), make(chan struct{})
			held := stopReading(r, release)
			const records = 500
			req := ProduceRequest(9, 1, Plain(0, strings.Repeat("z", records), 7))
			var sending sync.WaitGroup
			sending.Go(func() {
				for c.SendQuietly(req) == nil {
				}
			})
			<-held
			wait := beginShutdown(r, t)
			close(release)
			successes, err := int64(0), error(nil)
			for ; err == nil; successes++ {
				_, err = ReadFrame(c.Conn)
			}
			c.Conn.Close()
			sending.Wait()
			wait()
			Expect(t, "stored", r.Direct(t).End(0), (successes-1)*records)
		})
	}
}

// stopWithUnreadAnswer begins a shutdown while the answer to a request lies unread in its client's socket.
func stopWithUnreadAnswer(t *testing.T, where func(*Rig), req kmsg.Request) (c *Client, began time.Time, wait func()) {
	t.Helper()
	r := NewRig(t, Patient)
	where(r)
	c = r.Dial(t)
	c.Send(req)
	Eventually(t, "the answer has arrived", func() bool { return peer.Unread(c.Conn) > 0 })
	s := r.TheSession(t)
	began = time.Now()
	wait = beginShutdown(r, t)
	Eventually(t, "nothing is read any more", s.HalfClosing.Load)
	return c, began, wait
}

// A producer has not read its last success when Oncegate stops, and writes first. A reset would make
// it drop that success, and send the message again.
func TestNoResetBeforeTheAnswersAreRead(t *testing.T) {
	t.Parallel()
	req := ProduceRequest(9, 1, Plain(0, "a", 7))
	c, began, wait := stopWithUnreadAnswer(t, onSameMachine, req)
	id := c.Next
	for range 3 {
		if err := c.SendQuietly(req); err != nil && time.Since(began) < relay.HalfCloseTimeout {
			t.Fatal(err)
		}
	}
	Expect(t, "answer", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 0}})
	wait()
}

// The same for a producer on another machine, which reads nothing for half a second.
func TestNoResetForARemoteProducerThatPauses(t *testing.T) {
	t.Parallel()
	req := ProduceRequest(9, 1, Plain(0, "a", 7))
	sent := time.Now()
	c, _, wait := stopWithUnreadAnswer(t, onAnotherMachine, req)
	id := c.Next
	for end := time.Now().Add(relay.HalfCloseTimeout / 2); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if err := c.SendQuietly(req); err != nil && time.Since(sent) < relay.HalfCloseTimeout {
			t.Fatal(err)
		}
	}
	Expect(t, "answer", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 0}})
	wait()
}

// A busy producer has not read its last success when Oncegate stops. kafka-python reads until the socket is empty, and drops
// all that it has read if it meets the end of the connection.
func TestNoEndBeforeTheAnswersAreRead(t *testing.T) {
	t.Parallel()
	req := ProduceRequest(9, 1, Plain(0, "a", 7))
	c, began, wait := stopWithUnreadAnswer(t, onSameMachine, req)
	id := c.Next
	time.Sleep(relay.HalfCloseTimeout * 3 / 2)
	if end, ok := peer.Neighbour(c.Conn); ok && end.Closed && time.Since(began) < 4*relay.HalfCloseTimeout {
		t.Error("the connection has ended before its answer was read")
	}
	Expect(t, "answer", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 0}})
	c.MustBeClosed()
	wait()
}

// A program that wants no answers has written more than Oncegate has taken, and has ended. Oncegate
// stops, and all that the program has written is stored.
func TestShutdownBehindABacklogWithoutAcks(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Patient)
	c, release := r.Dial(t), make(chan struct{})
	stopped := stopReading(r, release)
	c.Send(ProduceRequest(9, 0, Plain(0, "a", 7)))
	<-stopped
	getAhead(c, 0)
	whole := int64(c.Next) - 2
	c.Conn.Close()
	wait := beginShutdown(r, t)
	close(release)
	wait()
	direct := r.Direct(t)
	Eventually(t, "all is stored", func() bool { return direct.End(0) == 1+4000*whole })
}

// A client that wants no answers doesn't read, either. After a shutdown its next write must fail.
func TestWriteWithoutAcksFailsAfterAShutdown(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Patient)
	c, req := r.Dial(t), ProduceRequest(9, 0, Plain(0, "a", 7))
	c.Send(req)
	c.End(0)
	beginShutdown(r, t)()
	if c.SendQuietly(req) == nil {
		t.Error("a message is lost without an error")
	}
}

// While a shutdown waits, no listener is open. So it doesn't wait for what can take minutes.
func TestShutdownDoesNotWaitForConsumers(t *testing.T) {
	t.Parallel()
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.JoinGroup, kmsg.SyncGroup} {
		t.Run(key.Name(), func(t *testing.T) {
			never, held := make(chan struct{}), make(chan struct{})
			t.Cleanup(func() { close(never) }) // once the broker is closed
			r := NewRig(t, Patient)
			r.Broker.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
				close(held)
				fake.Hold(r.Broker, never)
				return nil, nil, false
			})
			c, req := r.Dial(t), key.Request()
			req.SetVersion(4)
			c.Send(req)
			c.Send(kmsg.NewPtrMetadataRequest())
			<-held
			// kfake can deadlock if it is closed while it puts a request to sleep. It answers others only after that.
			r.Direct(t).End(0)
			beginShutdown(r, t)()
			c.MustBeClosed()
		})
	}
	t.Run("a large answer that is not read", func(t *testing.T) {
		r := NewRig(t, Patient)
		c := r.Dial(t)
		c.Send(r.AnswerFetches(16 << 20))
		Eventually(t, "the answer arrives", func() bool { return peer.Unread(c.Conn) > 0 })
		beginShutdown(r, t)()
	})
}

// A batch behind a Fetch is waited for.
func TestShutdownWaitsForABatchBehindAFetch(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Patient)
	c, req := r.Dial(t), ProduceRequest(9, 1, Plain(0, "a", 7))
	c.Produce(req)
	release := make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		<-release
		return nil, nil, false
	})
	fetch := &kmsg.FetchRequest{Version: 11}
	first, second := c.Send(fetch), c.Send(req)
	Eventually(t, "both are forwarded", func() bool { return r.Unanswered() == 2 })
	wait := beginShutdown(r, t)
	close(release)
	c.Receive(fetch, first)
	Expect(t, "answer", AnswersOf(c.Receive(req, second)), []Answer{{0, 0, 1}})
	wait()
}

// A client learns whether the broker has reset the connection or closed it. After a reset at
// ApiVersions, franz-go tries an older version.
func TestHowTheBrokerEndsAConnection(t *testing.T) {
	t.Parallel()
	for mode, change := range Idempotences {
		for want, end := range map[error]func(net.Conn){syscall.ECONNRESET: peer.Reset, io.EOF: peer.Cut} {
			t.Run(mode+", "+want.Error(), func(t *testing.T) {
				r := NewQuirkyRig(t, func(client net.Conn, request []byte) bool {
					if strings.Contains(string(request), "too-new") {
						end(client)
						return false
					}
					return true
				}, change)
				c := r.Dial(t)
				c.Send(&kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "too-new", ClientSoftwareVersion: "1"})
				if _, err := ReadFrame(c.Conn); !errors.Is(err, want) {
					t.Errorf("got %v", err)
				}
			})
		}
	}
}

// A service answers requests with acks=0, too. The client sees none of these answers, and all others.
func TestAnswersToRequestsWithoutAcks(t *testing.T) {
	t.Parallel()
	for mode, change := range Idempotences {
		t.Run(mode, func(t *testing.T) {
			r := NewQuirkyRig(t, func(_ net.Conn, request []byte) bool {
				const acks = 8 + 2 + len("test") + 2 // behind the header and the transactional id
				if binary.BigEndian.Uint16(request) == uint16(kmsg.Produce) && binary.BigEndian.Uint16(request[acks:]) == 0 {
					request[acks+1] = 1
				}
				return true
			}, change)
			c := r.Dial(t)
			for round := range int64(3) {
				for range 10 {
					c.Send(ProduceRequest(7, 0, Plain(0, "a", 7)))
				}
				Expect(t, "answer", c.Produce(ProduceRequest(7, 1, Plain(0, "b", 7))), []Answer{{0, 0, 11*round + 10}})
			}
		})
	}
}

// A broker throttles a program that wants no answers for longer than a shutdown waits. What the program
// has written is stored after Oncegate's end.
func TestBacklogWithoutAcksOutlivesAShutdown(t *testing.T) {
	t.Parallel()
	r := newRigWithKafkasBuffers(t)
	c, release := r.Dial(t), make(chan struct{})
	goOn := sync.OnceFunc(func() { close(release) })
	defer goOn()
	c.Conn.(*net.TCPConn).SetWriteBuffer(64 << 10)
	stopped := stopReading(r, release)
	c.Send(ProduceRequest(9, 0, Plain(0, "a", 7)))
	<-stopped
	getAhead(c, 0)
	whole := int64(c.Next) - 2
	c.Conn.Close()
	s := r.TheSession(t)
	within, cutOff := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- r.Shutdown(within) }()
	Eventually(t, "the kernel has taken all", func() bool { return s.Client().Ctx.Err() != nil })
	cutOff()
	<-ended
	goOn()
	direct := r.Direct(t)
	Eventually(t, "all is stored", func() bool { return direct.End(0) == 1+4000*whole })
}
