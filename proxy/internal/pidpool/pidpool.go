// Package pidpool holds the producer ids that the brokers gave to Oncegate, and their locks. Package
// numbering decides which slot a batch gets, and who may use an id. Neither knows a session.
package pidpool

import (
	"slices"
	"sync"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/sequencer"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// Producer is a producer id that the brokers gave to Oncegate. It stamps the batches of one
// session at a time, and only one batch of each partition at a time. So a refused batch does
// not block others, and a batch whose outcome is unknown is the last one that the broker has
// of its producer. For more batches in flight, a session takes more producer ids.
type Producer struct {
	id    int64
	epoch int16

	mu   sync.Mutex
	core sequencer.Producer
}

// Need says what a producer must suit to stamp a request.
type Need struct {
	Topics         *topics.Table // of the cluster that the request goes to
	Version        uint64        // of the topics' handles that the request uses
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

// New returns a producer with an id that the brokers have just given. If a client's own login got
// the id, witness is the handle of a confirmed topic. Otherwise it is 0.
func New(id int64, epoch int16, n *Need, witness uint32) *Producer {
	return &Producer{id: id, epoch: epoch, core: sequencer.New(n.forCore(), witness)}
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

// Reserve gives a batch its slot, unless another one of its partition is in flight, or the producer is
// spoiled. If the lane is parked, it spoils the producer, so that nobody waits for it. by, now
// and keyed are only for Look.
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

// Parked returns the slot at which a lane is parked, and the offset that Park was given.
func (p *Producer) Parked(at topics.Partition) (slot stamp.Slot, from int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	first, from, ok := p.core.Parked(sequencer.Partition(at))
	if !ok {
		return slot, 0, false
	}
	return p.slot(first), from, true
}

// Filled records that all in-sync replicas have a batch of so many records in a slot. It does
// nothing unless a lane of the producer is parked there.
func (p *Producer) Filled(at topics.Partition, slot stamp.Slot, records int32) {
	if slot != p.slot(slot.First) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.core.Filled(sequencer.Partition(at), slot.First, records)
}

// View is what a connection has done with a lane, for the status page.
type View struct {
	topics.Partition
	Stored   int    // batches
	InFlight bool   // a batch waits for its answer
	Keyed    bool   // the last batch had records with keys
	Used     uint32 // when it came, on the clock that Take was given
}

// Look calls f for each lane that a connection has used last.
func (p *Producer) Look(by dedup.Link, f func(View)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for at, c := range p.core.Counters {
		if c.Use.By == uint64(by) {
			// If the producer is spoiled, the outcome of a batch may stay unknown.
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

// Take returns a free producer id that suits a session, nil where there is none.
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

// Put makes a session's producer free for others, unless it can't be used any more.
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

// Sizes returns the number of lanes of each free producer. It is for tests.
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
