package nonidempotent_test

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// mortal is the listener of a broker that can lose its answers, and die.
type mortal struct {
	net.Listener
	silent   atomic.Bool
	dead     atomic.Bool
	conns    sync.Map
	accepted atomic.Int32
}

type mortalConn struct {
	net.Conn
	of *mortal
}

func (m *mortal) Accept() (net.Conn, error) {
	conn, err := m.Listener.Accept()
	if err != nil {
		return nil, err
	}
	m.accepted.Add(1)
	if m.conns.Store(conn, nil); m.dead.Load() {
		conn.Close()
	}
	return mortalConn{conn, m}, nil
}

func (c mortalConn) Write(b []byte) (int, error) {
	if c.of.silent.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (m *mortal) die() {
	m.dead.Store(true)
	m.Close()
	for conn := range m.conns.Range {
		conn.(net.Conn).Close()
	}
}

// newMortalRig returns a rig with two brokers, and the listener of broker 0, which leads.
func newMortalRig(t *testing.T) (*Rig, *mortal) {
	t.Helper()
	leader := new(mortal)
	broker, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, Topic), kfake.ListenFn(func(network, addr string) (net.Listener, error) {
		l, err := fake.Listen(t)(network, addr)
		if err != nil || leader.Listener != nil {
			return l, err
		}
		leader.Listener = l
		return leader, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	Expect(t, "move", broker.MoveTopicPartition(Topic, 0, 0), nil)
	return NewRigBefore(t, broker, broker.ListenAddrs()[1:], func(c *proxy.Config) { c.BrokerCount, c.GiveUp = 2, time.Minute }), leader
}

// A leader stores a batch and dies before it answers. The client must get no answer. After an
// error, franz-go gives the batch up if its deadline has passed. Version 1.19 then uses the
// sequence for the next message, which is acknowledged and not stored.
func TestLeaderDiesBeforeItAnswers(t *testing.T) {
	t.Parallel()
	for way, dial := range map[string]func(*Rig, *testing.T) *Client{"direct": (*Rig).Direct, "oncegate": (*Rig).Dial} {
		t.Run(way, func(t *testing.T) {
			r, leader := newMortalRig(t)
			c := dial(r, t)
			Expect(t, "before", c.Produce(ProduceRequest(9, -1, Batch{PID: 7, Count: 1}))[0].Code, wire.None)
			leader.silent.Store(true)
			c.Send(ProduceRequest(9, -1, Batch{PID: 7, First: 1, Count: 1}))
			Eventually(t, "it is stored", func() bool { return r.Broker.PartitionInfo(Topic, 0).HighWatermark == 2 })
			Expect(t, "move", r.Broker.MoveTopicPartition(Topic, 0, 1), nil)
			// kfake keeps listing the dead broker, so a refresh could take long.
			r.Config.Cluster.NoteLeaders(Topic, &kmsg.MetadataResponseTopic{Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1}}})
			leader.die()
			c.MustBeClosed()
		})
	}
}

// A leader dies, and Oncegate can't tell which partitions its client waits for. The client must
// not wait until Oncegate gives up: another broker leads by now.
func TestLeaderDiesAtTheFirstBatch(t *testing.T) {
	t.Parallel()
	for name, version := range map[string]int16{"Oncegate is asking about the topic": 9, "it knows only the topic's id": 13} {
		for way, dial := range map[string]func(*Rig, *testing.T) *Client{"direct": (*Rig).Direct, "oncegate": (*Rig).Dial} {
			t.Run(name+", "+way, func(t *testing.T) {
				r, leader := newMortalRig(t)
				c := dial(r, t)
				pid := c.ProducerID()
				leader.silent.Store(true)
				c.Send(r.ByID(ProduceRequest(version, -1, Batch{PID: pid, Count: 1})))
				Eventually(t, "Oncegate waits for the broker", func() bool {
					return way == "direct" || r.Unanswered() > 0
				})
				Expect(t, "move", r.Broker.MoveTopicPartition(Topic, 0, 1), nil)
				leader.die()
				c.MustBeClosed()
			})
		}
	}
}

// A batch is stored, its answer is lost, and the broker refuses the copy that Oncegate sends. The
// client knows of only one attempt, so it would take the batch for not stored. Directly with
// Kafka, it sees its connection break.
func TestSecondCopyIsRefused(t *testing.T) {
	t.Parallel()
	r, leader := newMortalRig(t)
	c := r.Dial(t)
	Expect(t, "before", c.Produce(ProduceRequest(9, -1, Batch{PID: 7, Count: 1}))[0].Code, wire.None)
	leader.silent.Store(true)
	req := ProduceRequest(9, -1, Batch{PID: 7, First: 1, Count: 1})
	c.Send(req)
	Eventually(t, "it is stored", func() bool { return r.Broker.PartitionInfo(Topic, 0).HighWatermark == 2 })
	Expect(t, "move", r.Broker.MoveTopicPartition(Topic, 0, 1), nil)
	s := r.TheSession(t)
	s.UplinkMu.Lock() // the repair waits until the broker answers again
	s.Upstream().Close()
	leader.silent.Store(false)
	s.UplinkMu.Unlock()
	c.MustBeClosed()
	Expect(t, "a batch that is sent once", r.Dial(t).Produce(req)[0].Code, wire.NotLeaderOrFollower)
}

// Oncegate has given up on five batches without a producer id. Their retries go over the client's
// next connection, each one once. New messages are all in flight at once, whether the retries have
// come or not.
func TestClientGoesOnAfterGiveUp(t *testing.T) {
	t.Parallel()
	for name, retries := range map[string]string{"with retries": "abcde", "without": ""} {
		t.Run(name, func(t *testing.T) {
			r, leader := newMortalRig(t)
			r.KeepSending()
			c := r.Dial(t)
			message := func(letter rune) *kmsg.ProduceRequest { return ProduceRequest(9, 1, Plain(0, string(letter), Recent)) }
			storeUnanswered := func(letters string, end int64) {
				leader.silent.Store(true)
				for i, letter := range letters {
					c.Send(message(letter))
					Eventually(t, "it is stored", func() bool { return r.Broker.PartitionInfo(Topic, 0).HighWatermark == end-int64(4-i) })
				}
			}
			giveUp := func() { // as lookAfterSessions does
				s := r.TheSession(t)
				s.GaveUp.Store(true)
				s.Upstream().Close()
				c.MustBeClosed()
				Eventually(t, "the session has ended", func() bool { return r.Sum(func(*Session) int { return 1 }) == 0 })
				leader.silent.Store(false)
			}
			c.Produce(message('x'))
			storeUnanswered("abcde", 6)
			giveUp()
			seen, before := r.CountProduces(), leader.accepted.Load()
			c = r.Dial(t)
			for i, letter := range retries {
				Expect(t, "retry", c.Produce(message(letter)), []Answer{{0, 0, int64(1 + i)}})
			}
			Expect(t, "a new message", c.Produce(message('y')), []Answer{{0, 0, 6}})
			Expect(t, "requests that reached the broker", seen(), 5+1) // those in doubt go first, with their old stamps
			if n := leader.accepted.Load() - before; n >= 5 {          // Oncegate may also connect to get metadata
				t.Errorf("%d new connections", n)
			}
			storeUnanswered("fghij", 12)
			giveUp()
		})
	}
}
