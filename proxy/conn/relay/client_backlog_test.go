package relay_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/conn/relay"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// onAnotherMachine makes the kernel tell nothing about the clients' own sockets.
func onAnotherMachine(r *Rig) {
	r.Mu.Lock() // each new session takes this lock, and so sees the change
	defer r.Mu.Unlock()
	r.Relay.Neighbour = func(net.Conn) (peer.End, bool) { return peer.End{}, false }
}

func onSameMachine(*Rig) {}

var machines = map[string]func(*Rig){"same machine": onSameMachine, "another machine": onAnotherMachine}

// getAhead sends large batches until the client's own kernel takes no more. It returns how many bytes
// that took.
func getAhead(c *Client, acks int16) (sent int) {
	c.T.Helper()
	req := ProduceRequest(9, acks, Plain(0, strings.Repeat("z", 4000), 7))
	defer c.Conn.SetWriteDeadline(time.Time{})
	for ; sent < 1<<30; sent += len(req.Topics[0].Partitions[0].Records) {
		c.Conn.SetWriteDeadline(time.Now().Add(relay.BacklogAfter))
		if err := c.SendQuietly(req); errors.Is(err, os.ErrDeadlineExceeded) {
			return sent
		} else if err != nil {
			c.T.Fatal(err)
		}
	}
	c.T.Fatal("the writes never have to wait")
	return 0
}

// newBacklog returns a client whose message a is stored, whose messages b to e are on their way, and
// whose kernel holds many more. Its broker reads and answers again once release is closed. Other
// connections are served meanwhile.
func newBacklog(t *testing.T, through bool, where func(*Rig), change ...func(*proxy.Config)) (r *Rig, c *Client, release chan struct{}) {
	t.Helper()
	roomy := func(c *proxy.Config) { c.MemoryBudget = 64 << 20 } // or the backlog could push a out of the open copies
	r, release = NewHoldingRig(t, kversion.Stable(), append([]func(*proxy.Config){Patient, roomy}, change...)...)
	where(r)
	usual := r.BrokerAddr
	if r.BrokerAddr = r.Config.Bootstrap[0]; through {
		r.BrokerAddr = r.Addr().String()
	}
	c, r.BrokerAddr = r.Dial(t), usual
	for _, letter := range "abcde" {
		c.Send(ProduceRequest(9, 1, Plain(0, string(letter), 7)))
	}
	Eventually(t, "all are on their way", func() bool {
		return r.Broker.PartitionInfo(Topic, 0).HighWatermark == 1 && (!through || r.Stats().Stamped.Load() == 5)
	})
	getAhead(c, 1)
	return r, c, release
}

// A client with a backlog gives up and closes its connection. That news waits behind its unsent
// requests. Its retries come before or after the broker's answers.
func TestRetryBehindABacklog_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for machine, where := range machines {
		for _, first := range []string{"the retry", "the answers"} {
			for way, dial := range map[string]func(*Rig, *testing.T) *Client{"direct": (*Rig).Direct, "oncegate": (*Rig).Dial} {
				t.Run(fmt.Sprintf("%s, first %s, %s", machine, first, way), func(t *testing.T) {
					r, c, release := newBacklog(t, way == "oncegate", where)
					// Close alone does nothing while a child process, which another test starts, holds the socket.
					c.Conn.(*net.TCPConn).CloseWrite()
					c.Conn.(*net.TCPConn).CloseRead()
					c.Conn.Close()
					if first == "the answers" {
						close(release)
						Eventually(t, "the old connection has ended", func() bool { return r.Stats().Connections.Load() == 0 })
					}
					again, req := dial(r, t), ProduceRequest(9, 1, Plain(0, "a", 7))
					Expect(t, "retry", again.Produce(req)[0].Code, 0)
					if first == "the retry" {
						close(release)
					}
					direct := r.Direct(t)
					if way == "direct" {
						Eventually(t, "it is stored twice", func() bool { return strings.Count(direct.Values(), "a") == 2 })
						return
					}
					Eventually(t, "the old connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
					Expect(t, "copies", strings.Count(direct.Values(), "a"), 1)
				})
			}
		}
	}
}

// The same among so many connections of one client id that no request looks at all of them.
func TestRetryBehindABacklogInACrowd(t *testing.T) {
	t.Parallel()
	const crowd = 40
	r, c, release := newBacklog(t, true, onSameMachine)
	for range crowd {
		r.Dial(t).WarmUp()
	}
	r.WatchSessions()
	c.Conn.(*net.TCPConn).CloseWrite()
	c.Conn.(*net.TCPConn).CloseRead()
	c.Conn.Close()
	Expect(t, "retry", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", 7)))[0].Code, 0)
	close(release)
	r.AwaitSessions(t, crowd+1)
	Expect(t, "copies", strings.Count(r.Direct(t).Values(), "a"), 1)
}

// Two programs share a client id. One has a backlog, and keeps waiting. It gets its answers whole, and
// the other one's equal message is a new one.
func TestEqualMessageBesideABacklog(t *testing.T) {
	t.Parallel()
	for machine, where := range machines {
		t.Run(machine, func(t *testing.T) {
			r, c, release := newBacklog(t, true, where)
			req := ProduceRequest(9, 1, Plain(0, "a", 7))
			for range 2 {
				Expect(t, "equal message", r.Dial(t).Produce(req)[0].Code, 0)
			}
			close(release)
			for id := range int32(6) {
				Expect(t, "answer", AnswersOf(c.Receive(req, id+1))[0].Code, 0)
			}
			Expect(t, "copies", strings.Count(r.Direct(t).Values(), "a"), 3)
		})
	}
}

// What waits in Oncegate's kernel uses up the client's patience. So Oncegate takes little more of a
// backlog than a broker does.
func TestLittleOfABacklogIsTaken(t *testing.T) {
	t.Parallel()
	r := newRigWithKafkasBuffers(t)
	c := r.Dial(t)
	c.Conn.(*net.TCPConn).SetWriteBuffer(64 << 10)
	big := ProduceRequest(9, 0, Plain(0, strings.Repeat("z", 4000), 7))
	for range 200 { // the kernel lets the buffers of a busy connection grow
		c.Send(big)
	}
	c.End(0)
	release := make(chan struct{})
	defer close(release)
	stopped := stopReading(r, release)
	c.Send(big)
	<-stopped
	if sent := getAhead(c, 0); sent > 2<<20 {
		t.Errorf("%d bytes were taken", sent)
	}
}

// stopReading makes the broker stand still at the next Produce request, until release is closed.
func stopReading(r *Rig, release <-chan struct{}) (stopped <-chan struct{}) {
	arrived := make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.DropControl()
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
	for name, b := range map[string]Batch{"plain": Plain(0, "a", 7), "idempotent": {PID: 7, Values: "a"}} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t, func(c *proxy.Config) { c.GiveUp = time.Nanosecond })
			c, release, req := r.Dial(t), make(chan struct{}), ProduceRequest(9, -1, b)
			held := r.HoldProduce(release)
			id := c.Send(req)
			<-held
			for range 3 {
				r.WatchSessions()
			}
			close(release)
			Expect(t, "answer", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 0}})
			Expect(t, "log", c.Values(), "a")
		})
	}
}

// Once its client has gone, a silent broker is waited for only for GiveUp.
func TestSilentBrokerOfAClientWithABacklog(t *testing.T) {
	t.Parallel()
	r, c, release := newBacklog(t, true, onSameMachine, func(c *proxy.Config) { c.GiveUp = time.Millisecond })
	defer close(release)
	c.Conn.Close()
	Eventually(t, "the session has ended", func() bool { return r.Stats().Connections.Load() == 0 })
}

// newRigWithKafkasBuffers has a broker that takes no more of a backlog than Kafka does.
func newRigWithKafkasBuffers(t *testing.T) *Rig {
	t.Helper()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, Topic), kfake.ListenFn(func(network, addr string) (net.Listener, error) {
		likeKafka := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
			return raw.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 100<<10) })
		}}
		return likeKafka.Listen(t.Context(), network, addr)
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	return NewRigBefore(t, broker, broker.ListenAddrs(), Patient)
}
