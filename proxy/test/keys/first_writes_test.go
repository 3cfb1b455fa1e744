package keys_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/internal/proxytest"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/upstream"
)

// meter counts what a proxy and its brokers exchange.
type meter struct {
	bytes atomic.Int64

	mu       sync.Mutex
	requests map[kmsg.Key]int
}

type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// newMeteredRig starts a proxy with a rule before a broker in a bubble.
func newMeteredRig(b *Bubble, broker *kfake.Cluster) (*Rig, *meter) {
	m := &meter{requests: make(map[kmsg.Key]int)}
	broker.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.requests[kmsg.Key(req.Key())]++
		return nil, nil, false
	})
	dial := func(_ context.Context, addr string) (net.Conn, error) {
		conn, err := b.Dial(addr)
		if err != nil {
			return nil, err
		}
		return meteredConn{conn, &m.bytes}, nil
	}
	up := upstream.Config{Brokers: broker.ListenAddrs()[:1], Network: dial}
	return StartRig(b.T, up, broker, ByHeader, func(c *proxy.Config) { c.Network = b.Listen }), m
}

// atMost checks the number of requests of a kind.
func (m *meter) atMost(t *testing.T, key kmsg.Key, limit int) {
	t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := m.requests[key]; n > limit {
		t.Errorf("%d %s requests, want at most %d", n, key.Name(), limit)
	}
}

// fewMetadata is enough Metadata requests for the start of a proxy, its connections, and their first topic.
const fewMetadata = 8

func newWideBroker(b *Bubble, partitions int32, opts ...kfake.Opt) *kfake.Cluster {
	listen := kfake.ListenFn(func(_, addr string) (net.Listener, error) { return b.Listen(addr) })
	return fake.Start(b.T, append([]kfake.Opt{kfake.SeedTopics(partitions, Topic), listen}, opts...)...)
}

// inEach returns a batch for each partition. A letter and the partition make each record's id.
func inEach(p Idempotent, partitions, first int32, letter rune) (all []Batch) {
	for partition := range partitions {
		b := p.Batch(first, string(letter))
		b.Partition, b.IDs = partition, string([]rune{letter, 0x100 + partition})
		all = append(all, b)
	}
	return all
}

func mustStore(c *Client, offset int64, all ...Batch) {
	c.T.Helper()
	for _, got := range c.Produce(ProduceRequest(9, -1, all...)) {
		if got.Code != 0 || got.Offset != offset {
			c.T.Fatalf("the answer is %+v, want offset %d", got, offset)
		}
	}
}

// The first batch for each partition needs the end of its log. One request asks for all, also if the client
// sends one partition in each of its own.
func TestColdPartitionsAreAskedForAtOnce(t *testing.T) {
	t.Parallel()
	for name, perRequest := range map[string]int{"one partition in a request": 1, "many": 50} {
		t.Run(name, func(t *testing.T) {
			bytes := make(map[int32]int64)
			for _, partitions := range []int32{50, 200} {
				InBubble(t, func(t *testing.T, b *Bubble) {
					r, m := newMeteredRig(b, newWideBroker(b, partitions))
					c := r.Dial(t)
					for all := inEach((Idempotent{PID: -1, Epoch: -1}), partitions, -1, 'a'); len(all) > 0; all = all[perRequest:] {
						mustStore(c, 0, all[:perRequest]...)
					}
					m.atMost(t, kmsg.ListOffsets, 1)
					m.atMost(t, kmsg.Metadata, fewMetadata)
					bytes[partitions] = m.bytes.Load()
				})
			}
			if bytes[200] > 4*bytes[50] {
				t.Errorf("bytes by the number of partitions: %v", bytes)
			}
		})
	}
}

// All leaders have moved, and a client still writes to the former one. That broker is not asked for all
// partitions again and again, and nobody is asked for the metadata each time.
func TestColdPartitionsOfAFormerLeader(t *testing.T) {
	t.Parallel()
	bytes := make(map[int32]int64)
	for _, partitions := range []int32{50, 200} {
		InBubble(t, func(t *testing.T, b *Bubble) {
			broker := newWideBroker(b, partitions, kfake.NumBrokers(2))
			moveAll := func(to int32) {
				for partition := range partitions {
					Expect(t, "moving a partition", broker.MoveTopicPartition(Topic, partition, to), nil)
				}
			}
			moveAll(0)
			r, m := newMeteredRig(b, broker)
			r.BrokerAddr = r.Addr().String()
			c := r.Dial(t)
			all := inEach(Idempotent{PID: -1, Epoch: -1}, partitions, -1, 'a')
			mustStore(c, 0, all[0])
			forgetEnds(r)
			moveAll(1)
			for _, one := range all[1:] {
				Expect(t, "answer", c.Produce(ProduceRequest(9, -1, one))[0].Code, 6)
			}
			m.atMost(t, kmsg.Metadata, 2*fewMetadata)
			bytes[partitions] = m.bytes.Load()
		})
	}
	if bytes[200] > 5*bytes[50] {
		t.Errorf("bytes by the number of partitions: %v", bytes)
	}
}

// forgetEnds lets two idle minutes pass for the end offsets.
func forgetEnds(r *Rig) {
	for i := range 2 {
		r.Keys.Sweep(time.Now().Add(time.Duration(i+1)*2*time.Minute), 0, 0)
	}
}

// A new process reads what an idempotent producer has stored, for all partitions of its request at once.
// Each partition's retry is recognised, though a record was left out before.
func TestProducersAreRecalledAtOnce(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		const partitions = 100
		broker := newWideBroker(b, partitions)
		c := b.NewRigBefore(broker, broker.ListenAddrs(), ByHeader).Dial(t)
		p := Idempotent{PID: c.ProducerID()}
		mustStore(c, 0, inEach(p, partitions, 0, 'a')...)
		mustStore(c, 0, inEach(p, partitions, 1, 'a')...)
		mustStore(c, 1, inEach(p, partitions, 2, 'b')...)

		r, m := newMeteredRig(b, broker)
		c = r.Dial(t)
		mustStore(c, 1, inEach(p, partitions, 2, 'b')...)
		m.atMost(t, kmsg.DescribeProducers, 1)
		m.atMost(t, kmsg.ListOffsets, 5) // the ends, three to find the last batches, and the starts for Oncegate's own answers
		m.atMost(t, kmsg.Fetch, 2)       // the last batches, and who sets the topic's timestamps
		m.atMost(t, kmsg.Produce, 0)
		mustStore(c, 2, inEach(p, partitions, 3, 'c')...)
		m.atMost(t, kmsg.Metadata, fewMetadata)
	})
}
