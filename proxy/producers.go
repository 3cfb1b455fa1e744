package proxy

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/topics"
	"github.com/oncegate/oncegate/upstream"
)

// producer is a producer id that the brokers gave to Oncegate. It stamps the batches of one
// session at a time, and only one batch of each partition at a time. So a refused batch does
// not block others, and a batch whose outcome is unknown is the last one that the broker has
// of its producer. For more batches in flight, a session takes more producer ids.
type producer struct {
	id      int64
	epoch   int16
	topics  *topics.Table // of the cluster that gave the id
	contact uint64        // Proxy.contact at that time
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

// lane numbers the records of one partition.
type lane struct {
	key     topics.Partition
	next    int32 // sequence of the next record
	busy    bool  // a batch is in flight
	started bool  // a batch was stored

	// For the status page:
	by     dedup.Link // the session that has used the lane last
	stored int        // its batches
	keyed  bool       // the last one had records with keys
	used   uint32     // when it used the lane, on the proxy's coarse clock
}

// lane returns the lane of a partition, a new one if it has none; mu is held.
func (p *producer) lane(key topics.Partition) *lane {
	if p.last == nil || p.last.key != key {
		if p.last = p.lanes[key]; p.last == nil {
			p.last = &lane{key: key}
			p.lanes[key] = p.last
		}
	}
	return p.last
}

// remove removes a lane in which nothing was ever stored; mu is held.
func (p *producer) remove(l *lane) {
	delete(p.lanes, l.key)
	p.last = nil
}

// take gives a batch its slot, unless another one of its partition is in flight. It checks
// spoiled under the lock, since a batch spoils its producer before it frees its lane.
func (p *producer) take(st *stamped, by dedup.Link, now uint32, keyed bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.spoiled.Load() {
		return false
	}
	l := p.lane(topics.Partition{Topic: st.Place.Topic, Index: st.Place.Partition})
	if l.busy {
		return false
	}
	if l.by != by {
		l.by, l.stored = by, 0
	}
	l.busy, l.used, l.keyed = true, now, keyed
	st.producer, st.lane = p, l
	st.Slot = stamp.Slot{ProducerID: p.id, Epoch: p.epoch, First: l.next}
	return true
}

// seal writes the slot into a batch of so many records.
func (st *stamped) seal(b []byte, count int32) {
	wire.StampBatch(b, st.Slot.ProducerID, st.Slot.Epoch, st.Slot.First)
	st.next = int32((uint32(st.Slot.First) + uint32(count)) & (1<<31 - 1))
}

// free records that a stamped batch is no longer in flight. stored reports whether the broker
// has it.
func (st *stamped) free(stored bool) {
	if st.producer == nil {
		return // it was written into the slot of an older batch
	}
	st.producer.mu.Lock()
	defer st.producer.mu.Unlock()
	st.lane.busy = false
	if stored {
		st.lane.next, st.lane.started = st.next, true
		st.lane.stored++
	} else if !st.lane.started { // there may be no such partition
		st.producer.remove(st.lane)
	}
}

// spoil records that nobody knows what the broker has of the batch's lane.
func (st *stamped) spoil() {
	if st.producer != nil {
		st.producer.spoiled.Store(true)
	}
}

// leave gives up a slot that nothing was written into. If keys may be pending in it, it can't be
// used for other records.
func (st *stamped) leave() {
	if st.keyed != nil {
		st.spoil()
	}
	st.free(false)
	*st = stamped{}
}

// suits reports whether the producer can stamp batches for a session's request. If a topic has
// got another handle since, its partitions would be numbered from 0 again. The broker may have
// stored batches with those numbers, and would take new ones for duplicates.
func (p *producer) suits(s *requests) bool {
	at := s.handlesAt
	switch {
	case p.gone(s), p.byID != (s.produce.Header.Version >= namesByID), p.at > at:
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
		if l.started || l.busy {
			p.spoiled.Store(true)
			return false
		}
		p.remove(l)
	}
	p.at = at
	return true
}

// gone reports whether the session can't use the producer any more.
func (p *producer) gone(s *requests) bool {
	switch {
	case p.spoiled.Load(), p.topics != s.topics:
		return true
	case p.witness != 0:
		return !p.topics.InUse(p.witness)
	}
	return p.contact != s.proxy.contact.Load()
}

// isFor reports whether a session may take a producer that no session uses.
//
// An id that a client's own login got is only for clients of the same user: brokers may allow
// one user to write with producer ids, and not another one. It also needs a topic that was
// there before. If that is gone, the cluster may be a new one, which gives out the same ids
// again.
func (p *producer) isFor(s *requests) bool {
	if p.witness == 0 {
		return !s.saslSeen.Load()
	}
	_, exists := s.confirmed[p.witness]
	return exists && s.saslSeen.Load() && p.user == s.user
}

// idle reports whether every batch of the producer has been answered.
func (p *producer) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.lanes {
		if l.busy {
			return false
		}
	}
	return !p.spoiled.Load()
}

// producers holds the producers that no session uses. Connections that come and go share a few
// producer ids, since each id takes memory in the brokers for a day.
type producers struct {
	mu   sync.Mutex
	free []*producer
}

// take returns a free producer id that suits a session, nil where there is none.
func (ps *producers) take(s *requests) *producer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for i := len(ps.free) - 1; i >= 0; i-- {
		p := ps.free[i]
		if p.isFor(s) && p.suits(s) {
			ps.free = slices.Delete(ps.free, i, i+1)
			return p
		}
		if p.gone(s) {
			ps.free = slices.Delete(ps.free, i, i+1)
		}
	}
	return nil
}

// put makes a session's producer free for others, unless it can't be used any more.
func (ps *producers) put(p *producer, s *session) {
	p.tell(s, s.proxy.departed.note)
	if !p.idle() {
		return
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.free = append(ps.free, p)
}

// mostStamped is how many batches without a producer id may be in flight for one
// partition of a session.
const mostStamped = dedup.MaxInFlight

// errUnstampable means that a request is forwarded without stamps.
var errUnstampable = errors.New("the brokers give no producer ids")

// haveProducer makes sure that the session has a producer that can stamp its request, and
// gives back those that can't.
func (s *requests) haveProducer() error {
	for i := len(s.producers) - 1; i >= 0; i-- {
		if p := s.producers[i]; !p.suits(s) {
			s.proxy.producers.put(p, s.session)
			s.mu.Lock()
			s.producers = slices.Delete(s.producers, i, i+1)
			s.mu.Unlock()
		}
	}
	if len(s.producers) > 0 {
		return nil
	}
	return s.addProducer()
}

// addProducer gives the session one more producer, a free one or a new one.
func (s *requests) addProducer() (err error) {
	p := s.proxy.producers.take(s)
	if p == nil {
		if p, err = s.newProducer(); err != nil {
			return err
		}
	}
	s.hadProducer.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.producers = append(s.producers, p)
	return nil
}

// newProducer returns a producer with an id that the brokers have just given.
func (s *requests) newProducer() (*producer, error) {
	if s.saslSeen.Load() {
		return s.newProducerOfClient()
	}
	s.flush()
	contact := s.proxy.contact.Load()
	id, epoch, err := s.proxy.cfg.Cluster.LeaseProducerID(s.topics.ClusterID())
	if errors.Is(err, upstream.ErrOtherCluster) || !s.sameCluster() { // the client has to connect again
		s.kill()
		return nil, s.ctx.Err()
	}
	if err != nil {
		return nil, s.noProducer(err)
	}
	return &producer{
		id: id, epoch: epoch, topics: s.topics, contact: contact, byID: s.produce.Header.Version >= namesByID, at: s.handlesAt, lanes: make(map[topics.Partition]*lane),
	}, nil
}

// newProducerOfClient returns a producer whose id the client's own login gets.
func (s *requests) newProducerOfClient() (*producer, error) {
	witness := uint32(0)
	for i := range s.produce.Partitions {
		part := &s.produce.Partitions[i]
		handle := s.topics.Known(part.Topic, part.TopicID)
		if _, ok := s.confirmed[handle]; ok {
			witness = handle
			break
		}
	}
	if witness == 0 {
		return nil, errUnstampable // the broker doesn't know the topics, and will refuse the batches
	}
	id, epoch, err := s.askProducerID()
	if err != nil {
		return nil, err
	}
	return &producer{
		id: id, epoch: epoch, topics: s.topics, user: s.user, witness: witness, byID: s.produce.Header.Version >= namesByID, at: s.handlesAt, lanes: make(map[topics.Partition]*lane),
	}, nil
}

func (s *requests) noProducer(err error) error {
	if errors.Is(err, upstream.ErrNoProducerIDs) {
		s.noteUnstampable(err)
		return errUnstampable
	}
	s.log().Warn("no producer id for a client's batch; the client gets a retriable error", zap.Error(err))
	return err
}

// noteUnstampable logs the first reason why batches are not protected.
func (s *session) noteUnstampable(err error) {
	if s.proxy.unstampedLogged.CompareAndSwap(false, true) {
		s.log().Error("batches without a producer id are forwarded without protection; set STAMP=off if that is intended", zap.Error(err))
	}
}
