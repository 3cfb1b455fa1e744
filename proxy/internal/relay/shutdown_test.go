package proxy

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

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/internal/relay"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/tier"
)

// beginShutdown returns once the sessions are told to stop. wait fails the test if the shutdown has to
// cut a connection off.
func (r *rig) beginShutdown(t *testing.T) (wait func()) {
	t.Helper()
	within, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	ended := make(chan error, 1)
	go func() { ended <- r.Shutdown(within) }()
	eventually(t, "Oncegate drains", r.common.Draining.Load)
	r.sum(func(s *session) int { s.Client().Conn.StopReading(); return 0 }) // Shutdown is about to do that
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
			r := newRig(t, patient, where)
			c, release := r.dial(t), make(chan struct{})
			held := r.stopReading(release)
			const records = 500
			req := produceRequest(9, 1, plain(0, strings.Repeat("z", records), 7))
			var sending sync.WaitGroup
			sending.Go(func() {
				for c.sendQuietly(req) == nil {
				}
			})
			<-held
			wait := r.beginShutdown(t)
			close(release)
			successes, err := int64(0), error(nil)
			for ; err == nil; successes++ {
				_, err = readFrame(c.conn)
			}
			c.conn.Close()
			sending.Wait()
			wait()
			expect(t, "stored", r.direct(t).end(0), (successes-1)*records)
		})
	}
}

// A producer has not read its last success when Oncegate stops, and writes first. A reset would make
// it drop that success, and send the message again.
func TestNoResetBeforeTheAnswersAreRead(t *testing.T) {
	t.Parallel()
	r := newRig(t, patient)
	c, req := r.dial(t), produceRequest(9, 1, plain(0, "a", 7))
	id := c.send(req)
	eventually(t, "the answer has arrived", func() bool { return peer.Unread(c.conn) > 0 })
	s := r.theSession(t)
	began := time.Now()
	wait := r.beginShutdown(t)
	eventually(t, "nothing is read any more", s.Parting.Load)
	for range 3 {
		if err := c.sendQuietly(req); err != nil && time.Since(began) < relay.PartingFor {
			t.Fatal(err)
		}
	}
	expect(t, "answer", answersOf(c.receive(req, id)), []answerOf{{0, 0, 0}})
	wait()
}

// A program that wants no answers has written more than Oncegate has taken, and has ended. Oncegate
// stops, and all that the program has written is stored.
func TestShutdownBehindABacklogWithoutAcks(t *testing.T) {
	t.Parallel()
	r := newRig(t, patient)
	c, release := r.dial(t), make(chan struct{})
	stopped := r.stopReading(release)
	c.send(produceRequest(9, 0, plain(0, "a", 7)))
	<-stopped
	c.getAhead(0)
	whole := int64(c.next) - 2
	c.conn.Close()
	wait := r.beginShutdown(t)
	close(release)
	wait()
	direct := r.direct(t)
	eventually(t, "all is stored", func() bool { return direct.end(0) == 1+4000*whole })
}

// A client that wants no answers doesn't read, either. After a shutdown its next write must fail.
func TestWriteWithoutAcksFailsAfterAShutdown(t *testing.T) {
	tier.AlsoWithoutRace(t)
	t.Parallel()
	r := newRig(t, patient)
	c, req := r.dial(t), produceRequest(9, 0, plain(0, "a", 7))
	c.send(req)
	c.end(0)
	r.beginShutdown(t)()
	if c.sendQuietly(req) == nil {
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
			r := newRig(t, patient)
			r.broker.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
				close(held)
				fake.Hold(r.broker, never)
				return nil, nil, false
			})
			c, req := r.dial(t), key.Request()
			req.SetVersion(4)
			c.send(req)
			c.send(kmsg.NewPtrMetadataRequest())
			<-held
			r.beginShutdown(t)()
			c.mustBeClosed()
		})
	}
	t.Run("a large answer that is not read", func(t *testing.T) {
		r := newRig(t, patient)
		c := r.dial(t)
		c.send(r.answerFetches(16 << 20))
		eventually(t, "the answer arrives", func() bool { return peer.Unread(c.conn) > 0 })
		r.beginShutdown(t)()
	})
}

// A batch behind a Fetch is waited for.
func TestShutdownWaitsForABatchBehindAFetch(t *testing.T) {
	t.Parallel()
	r := newRig(t, patient)
	c, req := r.dial(t), produceRequest(9, 1, plain(0, "a", 7))
	c.produce(req)
	release := make(chan struct{})
	r.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		<-release
		return nil, nil, false
	})
	fetch := &kmsg.FetchRequest{Version: 11}
	first, second := c.send(fetch), c.send(req)
	eventually(t, "both are forwarded", func() bool { return r.unanswered() == 2 })
	wait := r.beginShutdown(t)
	close(release)
	c.receive(fetch, first)
	expect(t, "answer", answersOf(c.receive(req, second)), []answerOf{{0, 0, 1}})
	wait()
}

// newQuirkyRig returns a rig before a service that is not quite Kafka. quirk sees each request first,
// and may change it, or end the connection by returning false.
func newQuirkyRig(t *testing.T, quirk func(client net.Conn, request []byte) bool, change ...func(*Config)) *rig {
	t.Helper()
	broker := newBroker(t)
	addr := listenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
		go io.Copy(client, server)
		for {
			request, err := readFrame(client)
			if err != nil || !quirk(client, request) || !writeFrame(server, request) {
				return
			}
		}
	})
	r := newRigBefore(t, broker, []string{addr}, change...)
	r.addr = r.Addr().String()
	return r
}

var idempotences = map[string]func(*Config){"Kafka checks sequences": patient, "Oncegate does": withoutIdempotence}

// A client learns whether the broker has reset the connection or closed it. After a reset at
// ApiVersions, franz-go tries an older version.
func TestHowTheBrokerEndsAConnection(t *testing.T) {
	t.Parallel()
	for mode, change := range idempotences {
		for want, end := range map[error]func(net.Conn){syscall.ECONNRESET: peer.Reset, io.EOF: peer.Cut} {
			t.Run(mode+", "+want.Error(), func(t *testing.T) {
				r := newQuirkyRig(t, func(client net.Conn, request []byte) bool {
					if strings.Contains(string(request), "too-new") {
						end(client)
						return false
					}
					return true
				}, change)
				c := r.dial(t)
				c.send(&kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "too-new", ClientSoftwareVersion: "1"})
				if _, err := readFrame(c.conn); !errors.Is(err, want) {
					t.Errorf("got %v", err)
				}
			})
		}
	}
}

// A service answers requests with acks=0, too. The client sees none of these answers, and all others.
func TestAnswersToRequestsWithoutAcks(t *testing.T) {
	t.Parallel()
	for mode, change := range idempotences {
		t.Run(mode, func(t *testing.T) {
			r := newQuirkyRig(t, func(_ net.Conn, request []byte) bool {
				const acks = 8 + 2 + len("test") + 2 // behind the header and the transactional id
				if binary.BigEndian.Uint16(request) == uint16(kmsg.Produce) && binary.BigEndian.Uint16(request[acks:]) == 0 {
					request[acks+1] = 1
				}
				return true
			}, change)
			c := r.dial(t)
			for round := range int64(3) {
				for range 10 {
					c.send(produceRequest(7, 0, plain(0, "a", 7)))
				}
				expect(t, "answer", c.produce(produceRequest(7, 1, plain(0, "b", 7))), []answerOf{{0, 0, 11*round + 10}})
			}
		})
	}
}

// A broker throttles a program that wants no answers for longer than a shutdown waits. What the program
// has written is stored after Oncegate's end.
func TestBacklogWithoutAcksOutlivesAShutdown(t *testing.T) {
	t.Parallel()
	r := newRigWithKafkasBuffers(t)
	c, release := r.dial(t), make(chan struct{})
	goOn := sync.OnceFunc(func() { close(release) })
	defer goOn()
	c.conn.(*net.TCPConn).SetWriteBuffer(64 << 10)
	stopped := r.stopReading(release)
	c.send(produceRequest(9, 0, plain(0, "a", 7)))
	<-stopped
	c.getAhead(0)
	whole := int64(c.next) - 2
	c.conn.Close()
	s := r.theSession(t)
	within, cutOff := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- r.Shutdown(within) }()
	eventually(t, "the kernel has taken all", func() bool { return s.Client().Ctx.Err() != nil })
	cutOff()
	<-ended
	goOn()
	direct := r.direct(t)
	eventually(t, "all is stored", func() bool { return direct.end(0) == 1+4000*whole })
}
