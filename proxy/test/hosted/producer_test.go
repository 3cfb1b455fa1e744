package hosted

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// side is a service, and the way on which clients reach it.
type side struct {
	*service
	t    *testing.T
	b    *Bubble
	rig  *Rig // nil if clients go straight to the service
	addr string
}

func alone(b *Bubble, h habits) *side {
	s := newService(b, h)
	return &side{service: s, t: b.T, b: b, addr: s.addrs[0]}
}

func through(b *Bubble, h habits, change ...func(*proxy.Config)) *side {
	s := alone(b, h)
	roomy := func(c *proxy.Config) {
		c.BrokerCount, c.MaxFrame, c.MemoryBudget, c.GiveUp = 2, 8<<20, 64<<20, 25*time.Second
	}
	s.rig = b.NewRigBefore(s.broker, s.addrs[:1], append(change, roomy)...)
	s.addr = s.rig.BrokerAddr
	return s
}

// withAndWithoutRule runs a test for plain batches, and for those under a rule.
func withAndWithoutRule(t *testing.T, test func(t *testing.T, b *Bubble, rule func(*proxy.Config))) {
	for name, rule := range map[string]func(*proxy.Config){"plain": Patient, "rule": ByHeader} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			InBubble(t, func(t *testing.T, b *Bubble) { test(t, b, rule) })
		})
	}
}

func (s *side) client(addr string, opts ...kgo.Opt) *kgo.Client {
	dial := func(_ context.Context, _, addr string) (net.Conn, error) { return s.b.Dial(addr) }
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addr), kgo.Dialer(dial), kgo.DisableClientMetrics()}, opts...)...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	return c
}

// producer is franz-go without idempotence. Like librdkafka, it has many requests in flight, of at most 1,000,000 bytes.
type producer struct {
	*kgo.Client
	side *side
	sent int

	mu      sync.Mutex
	acked   map[int]*kgo.Record
	failed  int
	longest map[int32]time.Duration // by partition
}

func (s *side) producer(opts ...kgo.Opt) *producer {
	c := s.client(s.addr, append([]kgo.Opt{
		kgo.DefaultProduceTopic(Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(),
		kgo.MaxProduceRequestsInflightPerBroker(50), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.BrokerMaxWriteBytes(1_000_000), kgo.ProducerBatchMaxBytes(100_000), kgo.MaxBufferedRecords(100_000),
		kgo.MetadataMinAge(100 * time.Millisecond),
	}, opts...)...)
	return &producer{Client: c, side: s, acked: make(map[int]*kgo.Record), longest: make(map[int32]time.Duration)}
}

// send sends a message with a record key and an id. Its value is its number, and padding.
func (p *producer) send(partition int32, padding int) {
	n, since := p.sent, time.Now()
	p.sent++
	id := []byte(strconv.Itoa(n))
	record := &kgo.Record{
		Partition: partition, Key: id, Headers: []kgo.RecordHeader{{Key: "id", Value: id}},
		Value: fmt.Appendf(nil, "%d %s", n, strings.Repeat("x", padding)),
	}
	p.Produce(context.Background(), record, func(r *kgo.Record, err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.longest[partition] = max(p.longest[partition], time.Since(since))
		if err != nil {
			p.failed++
		} else {
			p.acked[n] = r
		}
	})
}

// stream sends to some partitions in turn for a while, faster than the service takes single requests.
func (p *producer) stream(length time.Duration, partitions int) {
	for until := time.Now().Add(length); time.Now().Before(until); time.Sleep(takes / 4) {
		p.send(int32(p.sent%partitions), 0)
	}
}

// harm counts messages. Behind Oncegate, all but failed must be 0.
type harm struct{ failed, lost, twice, outOfOrder, wrongOffset int }

// finish waits for all answers, and compares them with the log.
func (p *producer) finish() (h harm) {
	s := p.side
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if err := p.Flush(ctx); err != nil {
		s.t.Fatal(err)
	}
	total := 0
	for _, info := range s.broker.PartitionInfos(Topic) {
		total += int(info.HighWatermark)
	}
	reader := s.client(s.broker.ListenAddrs()[0], kgo.ConsumeTopics(Topic))
	copies, last := make(map[int]int), make(map[int32]int)
	for read := 0; read < total && ctx.Err() == nil; {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			read++
			n, _ := strconv.Atoi(string(r.Key))
			copies[n]++
			if copies[n] > 1 {
				h.twice++
				return
			}
			if n < last[r.Partition] {
				h.outOfOrder++
			}
			last[r.Partition] = n
			if acked := p.acked[n]; acked != nil && acked.Offset != r.Offset {
				h.wrongOffset++
			}
		})
	}
	for n := range p.acked {
		if copies[n] == 0 {
			h.lost++
		}
	}
	h.failed = p.failed
	return h
}
