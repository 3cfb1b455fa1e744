package simulate

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// client is a producer. With a producer id, it behaves like the Java client and franz-go: it retries
// unanswered and failed batches with the same bytes, the lowest sequence number first. Without one,
// it behaves like kafka-go (one request in flight) or sarama (several).
type client struct {
	w      *world
	plan   clientPlan
	name   string
	parts  []*clientPart
	site   *site
	moved  bool // it has used several sites
	pid    int64
	asking bool // a request for metadata or a producer id is unanswered
	stale  bool // the client needs new metadata
	leader map[int32]string
	boot   *link            // to the bootstrap address
	links  map[string]*link // by address
	next   int32            // the latest correlation id
	pumps  int              // how often pump was scheduled
	later  time.Duration    // the client does nothing until then
	left   int              // batches that are neither acknowledged nor given up
}

type clientPart struct {
	index    int32
	batches  []*clientBatch
	records  int           // in all its batches
	ready    time.Duration // when the application has the next batch
	disorder bool          // the proxy can't know in which order the client sent its batches
}

type clientBatch struct {
	stamp [2]int64 // the producer id and epoch with which it was last forwarded

	c      *client
	part   *clientPart
	place  int // index in part.batches
	first  int32
	values []string
	state  batchState
	tries  int
	offset int64
	receipts
}

type batchState int

const (
	unsent batchState = iota
	inFlight
	acked
	gaveUp
)

func newClient(w *world, plan clientPlan) *client {
	c := &client{w: w, plan: plan, name: fmt.Sprintf("c%d", plan.id), site: w.sites[plan.site], pid: -1, stale: true, links: make(map[string]*link), next: firstRequest(plan.id)}
	for _, index := range plan.partitions {
		p := &clientPart{index: index}
		first := int32(0)
		if plan.idempotent && !plan.short && w.chance(10, "wrap", c.name) {
			first = 1<<31 - 4 // the sequence numbers soon wrap around to 0
		}
		for i := range plan.batches {
			b := &clientBatch{c: c, part: p, place: i, first: first, offset: -1}
			for k := range 1 + int(w.hash("records", c.name, int(index), i)%uint64(plan.records)) {
				b.values = append(b.values, c.record(b, k))
			}
			p.records += len(b.values)
			if !plan.short {
				first = int32((uint32(first) + uint32(len(b.values))) & (1<<31 - 1))
			}
			p.batches = append(p.batches, b)
			c.left++
		}
		c.parts = append(c.parts, p)
	}
	return c
}

func (c *client) pumpLater(d time.Duration) {
	c.pumps++
	c.w.after(d, c.pump)
}

func (c *client) backoff() time.Duration {
	return 50*time.Millisecond + time.Duration(c.w.hash("backoff", c.name, c.pumps)%uint64(100*time.Millisecond))
}

// pump sends all requests that the client can send now.
func (c *client) pump() {
	if c.left == 0 || c.w.over {
		return
	}
	if c.w.now() < c.later {
		return // pump is already scheduled for that time
	}
	if c.stale || c.plan.idempotent && c.pid < 0 {
		c.ask()
		return
	}
	for _, p := range c.parts {
		for c.w.now() >= c.later && c.produce(p) {
		}
	}
}

// pause makes the client wait before it sends again.
func (c *client) pause() {
	d := c.backoff()
	c.later = c.w.now() + d
	c.pumpLater(d + 1)
}

// ask requests metadata or a producer id from the bootstrap address.
func (c *client) ask() {
	if c.asking {
		return
	}
	if c.boot == nil {
		if c.boot = c.dial(c.site.bootstrap()); c.boot == nil {
			c.roam()
			c.pause()
			return
		}
		c.boot.ask(kmsg.NewPtrApiVersionsRequest(), 3, nil)
	}
	c.asking = true
	if c.stale {
		req := kmsg.NewPtrMetadataRequest()
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = new(topicName)
		req.Topics = append(req.Topics, topic)
		c.boot.ask(req, 12, nil)
		return
	}
	c.boot.ask(kmsg.NewPtrInitProducerIDRequest(), 4, nil)
}

// roam may choose another site for the client's next connections, as a load balancer does. Requests
// on the old connections stay in flight.
func (c *client) roam() {
	next := c.w.sites[c.w.hash("roam", c.name, c.pumps)%uint64(len(c.w.sites))]
	if !c.plan.roams || next == c.site {
		return
	}
	c.w.tracef("%s goes to site %d", c.name, next.number)
	c.site, c.moved, c.stale = next, true, true
	if l := c.boot; l != nil {
		l.dead = true
		c.w.net.hangUp(l.conn, false)
		c.boot, c.asking = nil, false
	}
}

func (c *client) dial(addr string) *link {
	l := &link{c: c, addr: addr}
	conn, err := c.w.net.connect(addr, l, c.name+">"+addr)
	if err != nil {
		return nil
	}
	l.conn = conn
	return l
}

// produce sends the next batch of a partition, if possible. It reports whether there may be more to
// send.
func (c *client) produce(p *clientPart) bool {
	b := c.due(p)
	if b == nil {
		return false
	}
	addr, ok := c.leader[p.index]
	if !ok {
		c.stale = true
		c.pause()
		return false
	}
	l := c.links[addr]
	if l == nil {
		if l = c.dial(addr); l == nil {
			c.stale = true
			c.pause()
			return false
		}
		c.links[addr] = l
	}
	if len(l.unanswered) >= c.plan.inFlight {
		return false
	}
	batches := []*clientBatch{b}
	if c.plan.wide {
		for _, other := range c.parts {
			if other != p && c.leader[other.index] == addr {
				if b := c.due(other); b != nil {
					batches = append(batches, b)
				}
			}
		}
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 10_000
	switch {
	case c.plan.noAcks:
		req.Acks = 0
	case !c.plan.idempotent && c.plan.id%2 == 0:
		req.Acks = 1
	}
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.TopicID = topicName, topicID
	for _, b := range batches {
		b.state = inFlight
		b.tries++
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition, part.Records = b.part.index, c.encode(b)
		topic.Partitions = append(topic.Partitions, part)
		if next := b.place + 1; next < len(b.part.batches) && c.plan.think > 0 && b.tries == 1 {
			d := time.Duration(c.w.hash("think", c.name, int(b.part.index), b.place) % uint64(c.plan.think))
			b.part.ready = c.w.now() + d
			c.pumpLater(d + 1)
		}
	}
	req.Topics = append(req.Topics, topic)
	l.ask(req, c.plan.version, batches)
	if c.plan.noAcks {
		for _, b := range batches {
			b.state = gaveUp
			c.left--
		}
		return !c.finish()
	}
	return true
}

// failed ends a try of a batch. The client retries the batch or, after too many tries, gives it up.
func (c *client) failed(b *clientBatch) {
	b.state = unsent
	if c.plan.tries > 0 && b.tries >= c.plan.tries {
		c.w.tracef("%s gives up %s", c.name, b)
		b.state = gaveUp
		c.left--
	}
}

// finish closes all connections if the process has finished its work, and reports whether it has.
// If each message has its own process, the next one then starts, without any state.
func (c *client) finish() bool {
	begun := func(b *clientBatch) bool { return b.tries > 0 && b.state < acked }
	if c.left > 0 && (!c.plan.short || slices.ContainsFunc(c.parts[0].batches, begun)) {
		return false
	}
	open := []*link{c.boot}
	for _, addr := range slices.Sorted(maps.Keys(c.links)) {
		open = append(open, c.links[addr])
	}
	for _, l := range open {
		if l != nil && !l.dead {
			l.dead = true
			c.w.net.hangUp(l.conn, c.plan.resets)
		}
	}
	c.boot, c.asking, c.stale, c.pid = nil, false, true, -1
	clear(c.links)
	if c.left > 0 {
		c.roam()
	}
	c.pumpLater(time.Duration(c.w.hash("next", c.name, c.pumps) % uint64(20*time.Millisecond)))
	return true
}

// due returns the first batch that is neither in flight nor done, or nil if it can't be sent yet.
func (c *client) due(p *clientPart) *clientBatch {
	for _, b := range p.batches {
		if b.state == unsent {
			if b.tries == 0 && c.w.now() < p.ready {
				return nil
			}
			if c.inFlightOf(p) >= c.plan.inFlight {
				return nil // requests to another broker count, too
			}
			return b
		}
	}
	return nil
}

func (c *client) inFlightOf(p *clientPart) (n int) {
	for _, b := range p.batches {
		if b.state == inFlight {
			n++
		}
	}
	return n
}

func (c *client) encode(b *clientBatch) []byte {
	at := c.plan.time(b)
	batch := kmsg.RecordBatch{FirstTimestamp: at, MaxTimestamp: at, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
	if c.plan.idempotent {
		batch.ProducerID, batch.ProducerEpoch, batch.FirstSequence = c.pid, 0, b.first
	}
	return encodeBatch(batch, b.values)
}

func (c *client) learn(resp *kmsg.MetadataResponse) {
	addrs := make(map[int32]string)
	for _, b := range resp.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		if b.Host != "127.0.0.1" {
			c.w.violate("answers: %s: the metadata contain the host %s for broker %d, not the proxy's", c.name, b.Host, b.NodeID)
		}
	}
	c.leader = make(map[int32]string)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if addr, ok := addrs[p.Leader]; ok {
				c.leader[p.Partition] = addr
			}
		}
	}
	c.stale = false
}

// lowest reports whether all batches before b are acknowledged or given up.
func (c *client) lowest(b *clientBatch) bool {
	return !slices.ContainsFunc(b.part.batches[:b.place], func(x *clientBatch) bool { return x.state < acked })
}

// String returns the batch's name, and also its first value if that is different.
func (b *clientBatch) String() string {
	name := fmt.Sprintf("%s.%d.%d.0", b.c.name, b.part.index, b.place)
	if b.values[0] != name {
		name += " (" + b.values[0] + ")"
	}
	return name
}
