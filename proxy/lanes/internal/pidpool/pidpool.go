// Package pidpool holds the producer ids that the brokers gave to Oncegate, and their locks. Package
// sequencer decides which slot a batch gets, and who may use a producer id. Neither package depends
// on sessions.
package pidpool

import (
	"slices"
	"sync"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/internal/produce/topics"
	"github.com/oncegate/oncegate/proxy/lanes/internal/sequencer"
)

// Producer is a producer id that the brokers gave to Oncegate. One session uses it at a time, with at most one
// batch in flight in each partition. So a refused batch does not block others, and no batch follows one whose
// outcome is unknown. To have more batches in flight, a session takes more producer ids.
type Producer struct {
	id    int64
	epoch int16

	mu   sync.Mutex
	core sequencer.Producer
}

// Need holds the requirements for a producer that stamps a request.
type Need struct {
	Topics         *topics.Table // the topics of the cluster that the request goes to
	Version        uint64        // topics.Table.Version when the request's topic handles were looked up
	ConnGeneration uint64        // changes when a broker closes one of Oncegate's own connections
	ByID           bool          // the request names its topics by id
	// Passthrough is set if the client has logged in to the broker itself, as User. Confirmed then
	// holds the handles of topics that this broker has.
	Passthrough bool
	User        string
	Confirmed   map[uint32]struct{}
}

func (n *Need) forCore() *sequencer.Need {
	return &sequencer.Need{Topics: n.Topics, Version: n.Version, ConnGeneration: n.ConnGeneration, ByID: n.ByID, Passthrough: n.Passthrough, User: n.User, Confirmed: n.Confirmed}
}

// New returns a producer for a new producer id. If the producer id was requested with a client's own login,
// knownTopic is the handle of a confirmed topic. Otherwise it is 0.
func New(id int64, epoch int16, n *Need, knownTopic uint32) *Producer {
	return &Producer{id: id, epoch: epoch, core: sequencer.New(n.forCore(), knownTopic)}
}

// ID returns the producer id.
func (p *Producer) ID() int64 { return p.id }

func (p *Producer) slot(first int32) stamp.Slot {
	return stamp.Slot{ProducerID: p.id, Epoch: p.epoch, First: first}
}

// Suits reports whether the producer can stamp batches for a session's request.
func (p *Producer) Suits(n *Need) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.core.Suits(n.forCore())
}

// Reserve reserves the producer's next slot in a partition. It fails if another batch is in flight there, or
// if the producer is retired. If the partition's sequence counter is parked, Reserve retires the producer, so
// that nobody waits for it. by, now and keyed are only recorded for Look.
func (p *Producer) Reserve(at topics.Partition, by dedup.Link, now uint32, keyed bool) (r Reservation, slot stamp.Slot, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.core.Take(sequencer.Partition(at))
	if c == nil {
		return r, slot, false
	}
	if c.Use.By != uint64(by) {
		c.Use = sequencer.Use{By: uint64(by)}
	}
	c.Use.At, c.Use.Keyed = now, keyed
	return Reservation{producer: p, counter: c}, p.slot(c.Next()), true
}

// Retire makes the producer stamp no more batches.
func (p *Producer) Retire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.core.Retire()
}

// Parked returns the slot at which a partition's sequence counter is parked, and the offset that was passed to
// Park. See sequencer.Counter for what parked means.
func (p *Producer) Parked(at topics.Partition) (slot stamp.Slot, from int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	first, from, ok := p.core.Parked(sequencer.Partition(at))
	if !ok {
		return slot, 0, false
	}
	return p.slot(first), from, true
}

// Filled records that a slot holds a batch with this number of records, on all in-sync replicas. It does
// nothing unless the producer's sequence counter is parked at that slot.
func (p *Producer) Filled(at topics.Partition, slot stamp.Slot, records int32) {
	if slot != p.slot(slot.First) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.core.Filled(sequencer.Partition(at), slot.First, records)
}

// View describes how a connection has used a producer in one partition, for the status page.
type View struct {
	topics.Partition
	Stored   int    // the number of stored batches
	InFlight bool   // a batch waits for its response
	Keyed    bool   // the last batch had ids
	Used     uint32 // when the last batch came; the value of now in Reserve
}

// Look calls f for each partition in which the given connection was the last to use the producer.
func (p *Producer) Look(by dedup.Link, f func(View)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for at, c := range p.core.Counters {
		if c.Use.By == uint64(by) {
			// A retired producer's counter may stay busy for ever, so it does not count as in flight.
			f(View{topics.Partition(at), c.Use.Stored, c.Busy() && !p.core.IsRetired(), c.Use.Keyed, c.Use.At})
		}
	}
}

// Pool holds the producers that no session uses. Connections that come and go share a few
// producer ids, since each id takes memory in the brokers for a day.
type Pool struct {
	mu   sync.Mutex
	free []*Producer
}

// Take removes a producer that meets n from the pool, and returns it. It returns nil if there is none.
func (ps *Pool) Take(n *Need) *Producer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for i := len(ps.free) - 1; i >= 0; i-- {
		p := ps.free[i]
		p.mu.Lock()
		v := p.core.Offer(n.forCore())
		p.mu.Unlock()
		if v != sequencer.Keep {
			ps.free = slices.Delete(ps.free, i, i+1)
		}
		if v == sequencer.Give {
			return p
		}
	}
	return nil
}

// Put returns a producer to the pool, unless it can't be used any more.
func (ps *Pool) Put(p *Producer) {
	p.mu.Lock()
	reusable := p.core.Reusable()
	p.mu.Unlock()
	if !reusable {
		return
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.free = append(ps.free, p)
}

// Sizes returns the number of sequence counters of each free producer. It is for tests.
func (ps *Pool) Sizes() (all []int) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.free {
		n := 0
		for range p.core.Counters {
			n++
		}
		all = append(all, n)
	}
	return all
}
