// Package lanes numbers batches under the producer ids that the brokers gave to Oncegate. It knows
// no session.
package lanes

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/topics"
)

// Producer is a producer id that the brokers gave to Oncegate. It stamps the batches of one
// session at a time, and only one batch of each partition at a time. So a refused batch does
// not block others, and a batch whose outcome is unknown is the last one that the broker has
// of its producer. For more batches in flight, a session takes more producer ids.
type Producer struct {
	id      int64
	epoch   int16
	topics  *topics.Table // of the cluster that gave the id
	contact uint64        // Need.Contact at that time
	// spoiled is set once nobody knows what the broker has of some lane, or which topic the
	// lane belongs to. The producer then stamps no more batches.
	spoiled atomic.Bool
	// byID tells whether clients named the topics of its lanes by id or by name. It may be
	// unknown which ids and names belong together.
	byID bool
	at   uint64 // the version of the topics' handles that its lanes use
	// These are set only if a client's own login got the id; see isFor.
	user    string // the client's user
	witness uint32 // the handle of a topic that existed at that time

	mu    sync.Mutex
	lanes map[topics.Partition]*lane
	last  *lane // the lane that was looked up last; nil for none
}

// Need says what a producer must suit to stamp a request.
type Need struct {
	Topics  *topics.Table // of the cluster that the request goes to
	Version uint64        // of the topics' handles that the request uses
	Contact uint64        // changes when a broker closes one of Oncegate's own connections
	ByID    bool          // the request names its topics by id
	// OwnLogin is set if the client has logged in to the broker itself, as User. Confirmed then
	// holds the handles of topics that this broker has.
	OwnLogin  bool
	User      string
	Confirmed map[uint32]struct{}
}

// New returns a producer with an id that the brokers have just given. If a client's own login got
// the id, witness is the handle of a confirmed topic. Otherwise it is 0.
func New(id int64, epoch int16, n *Need, witness uint32) *Producer {
	return &Producer{
		id: id, epoch: epoch, topics: n.Topics, contact: n.Contact, byID: n.ByID, at: n.Version, user: n.User, witness: witness,
		lanes: make(map[topics.Partition]*lane),
	}
}

// ID returns the producer id.
func (p *Producer) ID() int64 { return p.id }

// lane numbers the records of one partition.
type lane struct {
	key     topics.Partition
	next    int32 // sequence of the next record
	busy    bool  // a batch is in flight
	started bool  // a batch was stored
	parked  bool  // see Turn.Park
	from    int64 // if it is parked

	// For the status page:
	by     dedup.Link // the session that has used the lane last
	stored int        // its batches
	keyed  bool       // the last one had records with keys
	used   uint32     // when it used the lane, on the proxy's coarse clock
}

// moveOn records that a batch of so many records is stored.
func (l *lane) moveOn(records int32) {
	l.next = int32((uint32(l.next) + uint32(records)) & (1<<31 - 1))
	l.started = true
	l.stored++
}

// lane returns the lane of a partition, a new one if it has none; mu is held.
func (p *Producer) lane(key topics.Partition) *lane {
	if p.last == nil || p.last.key != key {
		if p.last = p.lanes[key]; p.last == nil {
			p.last = &lane{key: key}
			p.lanes[key] = p.last
		}
	}
	return p.last
}

// remove removes a lane in which nothing was ever stored; mu is held.
func (p *Producer) remove(l *lane) {
	delete(p.lanes, l.key)
	p.last = nil
}

// Turn is the use of a lane by one batch. The zero value has no lane.
type Turn struct {
	Records  int32 // how many the batch has; the caller must set it before Free
	producer *Producer
	lane     *lane
}

// Take gives a batch its slot, unless another one of its partition is in flight, or the producer is
// spoiled. If the lane is parked, it spoils the producer, so that nobody waits for it. by, now
// and keyed are only for Look.
func (p *Producer) Take(at topics.Partition, by dedup.Link, now uint32, keyed bool) (t Turn, slot stamp.Slot, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.spoiled.Load() { // under the lock, since a batch spoils its producer before it frees its lane
		return t, slot, false
	}
	l := p.lane(at)
	if l.parked {
		p.spoiled.Store(true)
	}
	if l.busy || l.parked {
		return t, slot, false
	}
	if l.by != by {
		l.by, l.stored = by, 0
	}
	l.busy, l.used, l.keyed = true, now, keyed
	return Turn{producer: p, lane: l}, stamp.Slot{ProducerID: p.id, Epoch: p.epoch, First: l.next}, true
}

// Free records that a stamped batch is no longer in flight. If the broker has stored it, the lane
// moves on by t.Records. So Free must be called only once.
func (t *Turn) Free(stored bool) {
	if t.producer == nil {
		return // it was written into the slot of an older batch
	}
	t.producer.mu.Lock()
	defer t.producer.mu.Unlock()
	t.lane.busy = false
	if stored {
		t.lane.moveOn(t.Records)
	} else if !t.lane.started { // there may be no such partition
		t.producer.remove(t.lane)
	}
}

// Spoil records that nobody knows what the broker has of the batch's lane.
func (t *Turn) Spoil() {
	if t.producer != nil {
		t.producer.spoiled.Store(true)
	}
}

// Suits reports whether the producer can stamp batches for a session's request. If a topic has
// got another handle since, its partitions would be numbered from 0 again. The broker may have
// stored batches with those numbers, and would take new ones for duplicates.
func (p *Producer) Suits(n *Need) bool {
	at := n.Version
	switch {
	case p.gone(n), p.byID != n.ByID, p.at > at:
		return false
	case p.at == at:
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, l := range p.lanes {
		if p.topics.InUse(key.Topic) {
			continue
		}
		if l.started || l.busy || l.parked {
			p.spoiled.Store(true)
			return false
		}
		p.remove(l)
	}
	p.at = at
	return true
}

// gone reports whether the session can't use the producer any more.
func (p *Producer) gone(n *Need) bool {
	switch {
	case p.spoiled.Load(), p.topics != n.Topics:
		return true
	case p.witness != 0:
		return !p.topics.InUse(p.witness)
	}
	return p.contact != n.Contact
}

// isFor reports whether a session may take a producer that no session uses.
//
// An id that a client's own login got is only for clients of the same user: brokers may allow
// one user to write with producer ids, and not another one. It also needs a topic that was
// there before. If that is gone, the cluster may be a new one, which gives out the same ids
// again.
func (p *Producer) isFor(n *Need) bool {
	if p.witness == 0 {
		return !n.OwnLogin
	}
	_, exists := n.Confirmed[p.witness]
	return exists && n.OwnLogin && p.user == n.User
}

// idle reports whether every batch of the producer has been answered.
func (p *Producer) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.lanes {
		if l.busy {
			return false
		}
	}
	return !p.spoiled.Load()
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
	for at, l := range p.lanes {
		if l.by == by {
			// If the producer is spoiled, the outcome of a batch may stay unknown.
			f(View{at, l.stored, l.busy && !p.spoiled.Load(), l.keyed, l.used})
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
		if p.isFor(n) && p.Suits(n) {
			ps.free = slices.Delete(ps.free, i, i+1)
			return p
		}
		if p.gone(n) {
			ps.free = slices.Delete(ps.free, i, i+1)
		}
	}
	return nil
}

// Put makes a session's producer free for others, unless it can't be used any more.
func (ps *Pool) Put(p *Producer) {
	if !p.idle() {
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
		all = append(all, len(p.lanes))
	}
	return all
}
