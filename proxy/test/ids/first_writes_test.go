package ids_test

import (
	"cmp"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/upstream"
)

// meter counts what a proxy and its brokers exchange.
type meter struct {
	bytes atomic.Int64

	mu       sync.Mutex
	requests map[kmsg.Key]int
}

const roundTrip = 10 * time.Millisecond

// Write counts bytes.
func (m *meter) Write(p []byte) (int, error) {
	m.bytes.Add(int64(len(p)))
	return len(p), nil
}

// carry delays each request with the client's id by a round trip. Requests don't wait for each other.
func (m *meter) carry(client, server net.Conn) {
	go io.Copy(client, io.TeeReader(server, m))
	last := make(chan struct{})
	close(last)
	for {
		request, err := ReadFrame(io.TeeReader(client, m))
		if err != nil {
			return
		}
		before, arrived := last, make(chan struct{})
		last = arrived
		delay := roundTrip
		if !IsFromTest(request) { // sarama holds a lock while it waits, which would stop the bubble's clock
			delay = 0
		}
		time.AfterFunc(delay, func() {
			<-before
			WriteFrame(server, request)
			close(arrived)
		})
	}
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
	ways := make(map[string]string)
	for _, addr := range broker.ListenAddrs() {
		ways[addr] = b.ListenBefore(addr, m.carry)
	}
	dial := func(_ context.Context, addr string) (net.Conn, error) { return b.Dial(cmp.Or(ways[addr], addr)) }
	up := upstream.Config{Brokers: broker.ListenAddrs()[:1], Network: dial}
	return StartRig(b.T, up, broker, ByHeader, NotFilling, func(c *proxy.Config) { c.Network = b.Listen }), m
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
			sizes := make(map[int32]int64)
			for _, partitions := range []int32{50, 200} {
				InBubble(t, func(t *testing.T, b *Bubble) {
					r, m := newMeteredRig(b, newWideBroker(b, partitions))
					c := r.Dial(t)
					for all := inEach((Idempotent{PID: -1, Epoch: -1}), partitions, -1, 'a'); len(all) > 0; all = all[perRequest:] {
						mustStore(c, 0, all[:perRequest]...)
					}
					m.atMost(t, kmsg.ListOffsets, 1)
					m.atMost(t, kmsg.Metadata, fewMetadata)
					sizes[partitions] = m.bytes.Load()
				})
			}
			if sizes[200] > 4*sizes[50] {
				t.Errorf("bytes by the number of partitions: %v", sizes)
			}
		})
	}
}

// All leaders have moved, and a client still writes to the former one. That broker is not asked for all
// partitions again and again, and each partition's leader is looked for once.
func TestColdPartitionsOfAFormerLeader(t *testing.T) {
	t.Parallel()
	const partitions = 50
	InBubble(t, func(t *testing.T, b *Bubble) {
		broker := newWideBroker(b, partitions, kfake.NumBrokers(2))
		moveAll := func(to int32) {
			for partition := range int32(partitions) {
				Expect(t, "moving a partition", broker.MoveTopicPartition(Topic, partition, to), nil)
			}
		}
		moveAll(0)
		var wide atomic.Int32
		broker.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if len(req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions) > 1 {
				wide.Add(1)
			}
			return nil, nil, false
		})
		r, m := newMeteredRig(b, broker)
		r.BrokerAddr = r.Addr().String()
		c := r.Dial(t)
		all := inEach(Idempotent{PID: -1, Epoch: -1}, partitions, -1, 'a')
		mustStore(c, 0, all[0])
		forgetEnds(r)
		moveAll(1)
		for _, one := range all[1:] {
			mustStore(c, 0, one)
		}
		mustStore(c, 1, inEach(Idempotent{PID: -1, Epoch: -1}, partitions, -1, 'b')...)
		m.atMost(t, kmsg.Metadata, partitions+fewMetadata)
		m.atMost(t, kmsg.ListOffsets, 2*partitions+1) // at the former leader, and at the new one
		Expect(t, "requests for all partitions", wide.Load(), 1)
	})
}

// forgetEnds lets two idle minutes pass for the end offsets.
func forgetEnds(r *Rig) {
	for i := range 2 {
		r.IDs.Sweep(time.Now().Add(time.Duration(i+1)*2*time.Minute), 0, 0)
	}
}
