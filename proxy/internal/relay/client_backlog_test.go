package proxy

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/internal/relay"
)

// onAnotherMachine makes the kernel tell nothing about the clients' own sockets.
func onAnotherMachine(c *Config) {
	c.neighbour = func(net.Conn) (peer.End, bool) { return peer.End{}, false }
}

func patient(c *Config) { c.GiveUp, c.FrameTimeout = time.Minute, time.Minute }

var machines = map[string]func(*Config){"same machine": func(*Config) {}, "another machine": onAnotherMachine}

// getAhead sends large batches until the client's own kernel takes no more. It returns how many bytes
// that took.
func (c *testClient) getAhead(acks int16) (sent int) {
	c.t.Helper()
	req := produceRequest(9, acks, plain(0, strings.Repeat("z", 4000), 7))
	defer c.conn.SetWriteDeadline(time.Time{})
	for ; sent < 1<<30; sent += len(req.Topics[0].Partitions[0].Records) {
		c.conn.SetWriteDeadline(time.Now().Add(relay.BacklogAfter))
		if err := c.sendQuietly(req); errors.Is(err, os.ErrDeadlineExceeded) {
			return sent
		} else if err != nil {
			c.t.Fatal(err)
		}
	}
	c.t.Fatal("the writes never have to wait")
	return 0
}

// newBacklog returns a client whose message a is stored, whose messages b to e are on their way, and
// whose kernel holds many more. Its broker reads and answers again once release is closed. Other
// connections are served meanwhile.
func newBacklog(t *testing.T, through bool, change ...func(*Config)) (r *rig, c *testClient, release chan struct{}) {
	t.Helper()
	roomy := func(c *Config) { c.MemoryBudget = 64 << 20 } // or the backlog could push a out of the open copies
	r, release = newHoldingRig(t, kversion.Stable(), append([]func(*Config){patient, roomy}, change...)...)
	usual := r.addr
	if r.addr = r.cfg.Bootstrap[0]; through {
		r.addr = r.Addr().String()
	}
	c, r.addr = r.dial(t), usual
	for _, letter := range "abcde" {
		c.send(produceRequest(9, 1, plain(0, string(letter), 7)))
	}
	eventually(t, "all are on their way", func() bool {
		return r.broker.PartitionInfo(testTopic, 0).HighWatermark == 1 && (!through || r.Stats().Stamped.Load() == 5)
	})
	c.getAhead(1)
	return r, c, release
}

// A client with a backlog gives up and closes its connection. That news waits behind its unsent
// requests. Its retries come before or after the broker's answers.
func TestRetryBehindABacklog(t *testing.T) {
	t.Parallel()
	for machine, where := range machines {
		for _, first := range []string{"the retry", "the answers"} {
			for way, dial := range map[string]func(*rig, *testing.T) *testClient{"direct": (*rig).direct, "oncegate": (*rig).dial} {
				t.Run(fmt.Sprintf("%s, first %s, %s", machine, first, way), func(t *testing.T) {
					r, c, release := newBacklog(t, way == "oncegate", where)
					// Close alone does nothing while a child process, which another test starts, holds the socket.
					c.conn.(*net.TCPConn).CloseWrite()
					c.conn.(*net.TCPConn).CloseRead()
					c.conn.Close()
					if first == "the answers" {
						close(release)
						eventually(t, "the old connection has ended", func() bool { return r.Stats().Connections.Load() == 0 })
					}
					again, req := dial(r, t), produceRequest(9, 1, plain(0, "a", 7))
					expect(t, "retry", again.produce(req)[0].code, 0)
					if first == "the retry" {
						close(release)
					}
					direct := r.direct(t)
					if way == "direct" {
						eventually(t, "it is stored twice", func() bool { return strings.Count(direct.values(), "a") == 2 })
						return
					}
					eventually(t, "the old connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
					expect(t, "copies", strings.Count(direct.values(), "a"), 1)
				})
			}
		}
	}
}

// Two programs share a client id. One has a backlog, and keeps waiting. It gets its answers whole, and
// the other one's equal message is a new one.
func TestEqualMessageBesideABacklog(t *testing.T) {
	t.Parallel()
	for machine, where := range machines {
		t.Run(machine, func(t *testing.T) {
			r, c, release := newBacklog(t, true, where)
			req := produceRequest(9, 1, plain(0, "a", 7))
			for range 2 {
				expect(t, "equal message", r.dial(t).produce(req)[0].code, 0)
			}
			close(release)
			for id := range int32(6) {
				expect(t, "answer", answersOf(c.receive(req, id+1))[0].code, 0)
			}
			expect(t, "copies", strings.Count(r.direct(t).values(), "a"), 3)
		})
	}
}

// What waits in Oncegate's kernel uses up the client's patience. So Oncegate takes little more of a
// backlog than a broker does.
func TestLittleOfABacklogIsTaken(t *testing.T) {
	t.Parallel()
	r := newRigWithKafkasBuffers(t)
	c := r.dial(t)
	c.conn.(*net.TCPConn).SetWriteBuffer(64 << 10)
	big := produceRequest(9, 0, plain(0, strings.Repeat("z", 4000), 7))
	for range 200 { // the kernel lets the buffers of a busy connection grow
		c.send(big)
	}
	c.end(0)
	release := make(chan struct{})
	defer close(release)
	stopped := r.stopReading(release)
	c.send(big)
	<-stopped
	if sent := c.getAhead(0); sent > 2<<20 {
		t.Errorf("%d bytes were taken", sent)
	}
}

// stopReading makes the broker stand still at the next Produce request, until release is closed.
func (r *rig) stopReading(release <-chan struct{}) (stopped <-chan struct{}) {
	arrived := make(chan struct{})
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.DropControl()
		close(arrived)
		<-release
		return nil, nil, false
	})
	return arrived
}

// A broker takes longer than GiveUp for an answer, as it does for a client that it throttles. The
// client waits, and gets its success.
func TestAnswerAfterGiveUp(t *testing.T) {
	t.Parallel()
	for name, b := range map[string]testBatch{"plain": plain(0, "a", 7), "idempotent": {pid: 7, values: "a"}} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.GiveUp = time.Nanosecond })
			c, release, req := r.dial(t), make(chan struct{}), produceRequest(9, -1, b)
			held := r.holdProduce(release)
			id := c.send(req)
			<-held
			for range 3 {
				r.watchSessions()
			}
			close(release)
			expect(t, "answer", answersOf(c.receive(req, id)), []answerOf{{0, 0, 0}})
			expect(t, "log", c.values(), "a")
		})
	}
}

// Once its client has gone, a silent broker is waited for only for GiveUp.
func TestSilentBrokerOfAClientWithABacklog(t *testing.T) {
	t.Parallel()
	r, c, release := newBacklog(t, true, func(c *Config) { c.GiveUp = time.Millisecond })
	defer close(release)
	c.conn.Close()
	eventually(t, "the session has ended", func() bool { return r.Stats().Connections.Load() == 0 })
}

// needMemory makes another client wait for all the memory, as soon as a batch is unanswered. Then a
// silent broker is waited for only for GiveUp.
func (r *rig) needMemory(t *testing.T) {
	t.Helper()
	eventually(t, "a batch is unanswered", func() bool { return r.sum(unansweredBatches) > 0 })
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if r.budget.Acquire(t.Context(), r.budget.Size(), nil, nil) == nil {
			r.budget.Release(r.budget.Size(), nil)
		}
	})
	t.Cleanup(waiting.Wait)
}

func unansweredBatches(s *session) (n int) {
	for i := range s.Counts().Queued {
		n += len(s.Client().Conn.Queued(i).Batches)
	}
	return n
}

// newRigWithKafkasBuffers has a broker that takes no more of a backlog than Kafka does.
func newRigWithKafkasBuffers(t *testing.T) *rig {
	t.Helper()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, testTopic), kfake.ListenFn(func(network, addr string) (net.Listener, error) {
		likeKafka := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
			return raw.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 100<<10) })
		}}
		return likeKafka.Listen(t.Context(), network, addr)
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	return newRigBefore(t, broker, broker.ListenAddrs(), patient)
}
