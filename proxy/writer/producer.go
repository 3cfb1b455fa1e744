package writer

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer/core"
	"github.com/oncegate/oncegate/upstream"
)

// All writers of a connection share one producer id, since each costs the brokers memory for a day. Epochs and sequence
// numbers count for each partition. When the connection ends, the producer id goes to the next one, with the sequence
// numbers of its writers.

// Lease is a producer id that the brokers have given to Oncegate.
type Lease struct {
	ID    int64
	Epoch int16
	// KnownTopic is set if the client's own login was used. It is the handle of a topic that existed at that time.
	KnownTopic uint32
}

// producer is a Lease, and what was written with it. Only one set uses it at a time.
type producer struct {
	Lease
	topics         *topics.Table // of the cluster that gave it out
	connGeneration uint64        // Config.ConnGeneration before that
	user           string

	// Partitions begin with the epoch shared, as long as their handles have the same naming. If that changes, one partition
	// could have two handles, and so give out the same stamps twice.
	shared int16
	naming *naming // nil before the first epoch
	newest int16

	left map[topics.Partition]core.Sequence // by the writers of earlier connections

	slots map[slotsOf]nextSlot // see slots.go

	storedIn map[uint32]bool // the handles of the topics that have its batches
	checked  uint64          // topics.Table.Version when all of them were last seen in use
}

// naming says how a request's topics were turned into handles.
type naming struct {
	handles uint64
	byID    bool
}

// nextEpoch returns an epoch that the writer's partition has never seen.
func (p *producer) nextEpoch(w *Writer) int16 {
	// A partition that has used this producer id needs a higher epoch. One that has not can share an epoch with the others,
	// since epochs count for each partition. That makes them last.
	now := naming{w.handles, w.Version >= namesByID}
	switch {
	case w.producer == p:
		p.newest++
		return p.newest
	case p.naming != nil && *p.naming != now:
		p.newest++
		p.shared = p.newest
	}
	p.naming = &now
	return p.shared
}

// forget makes up for a writer whose sequence numbers are not kept. No real naming equals the one that it sets. So the next
// partition that begins raises the shared epoch, and no stamp is given out twice.
func (p *producer) forget() { p.naming = &naming{handles: math.MaxUint64} }

// isWorn reports whether the epochs are about to run out. reserve is how many should be left.
func (p *producer) isWorn(reserve int16) bool { return p.newest >= math.MaxInt16-reserve }

// hasLostTopic reports whether a topic with the producer's batches is gone. That may be the only sign of a wiped
// cluster.
func (p *producer) hasLostTopic() bool {
	version := p.topics.Version()
	if version == p.checked {
		return false
	}
	for topic := range p.storedIn {
		if !p.topics.InUse(topic) {
			return true
		}
	}
	p.checked = version
	return false
}

// handOn gives a new writer the sequence numbers that an earlier one has left. p may be nil.
func (p *producer) handOn(w *Writer) {
	if p == nil {
		return
	}
	if left, ok := p.left[w.Partition]; ok {
		w.core.Sequence, w.producer = left, p
		delete(p.left, w.Partition)
	}
}

// isValid reports whether the producer id surely belongs to the client's cluster. After a failover or a wipe, the same
// number is given out again. Two producers would then share stamps, and the broker would drop the batches of one.
//
// Neither can happen while Oncegate's connections stay open. So a producer id is not trusted once a broker has closed one. A
// client's own login has no such connections. There, a topic that still exists is the proof.
func (s *Set) isValid(p *producer) bool {
	switch {
	case p == nil || p.topics != s.client.Topics || p.isWorn(1000) || p.hasLostTopic():
		return false
	case p.KnownTopic != 0:
		return p.topics.InUse(p.KnownTopic)
	}
	return p.connGeneration == s.cfg.ConnGeneration.Load()
}

// NeedsProducer reports whether EnsureProducer must be called before a writer gets a part. w is nil for a new
// writer. A topic id proves that a writer's cluster is still the same.
func (s *Set) NeedsProducer(w *Writer) bool {
	s.conn.Lock()
	defer s.conn.Unlock()
	isProven := w != nil && w.producer != nil && w.TopicID != kafkaid.NoTopicID && !s.client.SASLPassthrough.Load()
	return !isProven && !s.isValid(s.producer)
}

// LacksProducer reports whether neither the set nor a pool has a producer id from the login of the client's user.
func (s *Set) LacksProducer(forSlots bool) bool {
	s.conn.Lock()
	own, free := s.producer, &s.cfg.pool
	if forSlots {
		own, free = s.slotProducer, &s.cfg.slotPool
	}
	s.conn.Unlock()
	return own == nil && !free.hasOneOf(s.client.User)
}

// EnsureProducer gives the set a valid producer id. It calls lease if none is free. confirmed has the handles of the
// topics that the client's broker has. Only the goroutine that reads the requests may call it.
func (s *Set) EnsureProducer(confirmed map[uint32]struct{}, lease func() (Lease, error)) error {
	p, err := s.takeProducer(&s.cfg.pool, confirmed, lease)
	if err != nil {
		return err
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	s.replaceProducer(p)
	return nil
}

// takeProducer returns a producer from a pool, or else a new one.
func (s *Set) takeProducer(from *pool, confirmed map[uint32]struct{}, lease func() (Lease, error)) (*producer, error) {
	isOwnLogin := s.client.SASLPassthrough.Load()
	p := from.take(s.isValid, func(p *producer) bool {
		// Brokers may let one user write with producer ids, but not another.
		_, isKnown := confirmed[p.KnownTopic]
		return isOwnLogin && isKnown && p.user == s.client.User || !isOwnLogin && p.KnownTopic == 0
	})
	if p != nil {
		return p, nil
	}
	return s.newProducer(lease)
}

func (s *Set) newProducer(lease func() (Lease, error)) (*producer, error) {
	generation := s.cfg.ConnGeneration.Load() // first, so that a change during the request makes it invalid
	l, err := lease()
	if err != nil {
		return nil, err
	}
	return &producer{
		Lease: l, topics: s.client.Topics, connGeneration: generation, user: s.client.User, shared: l.Epoch, newest: l.Epoch,
		storedIn: make(map[uint32]bool), slots: make(map[slotsOf]nextSlot),
	}, nil
}

// replaceProducer makes p the producer for all new epochs. The lock is held.
func (s *Set) replaceProducer(p *producer) {
	s.producer = p
	for _, w := range s.writers {
		if _, isUsed := p.left[w.Partition]; isUsed {
			delete(p.left, w.Partition)
			p.forget()
		}
		if w.TopicID == kafkaid.NoTopicID { // nothing proves that its producer id still belongs to this cluster
			w.core.EndEpoch()
		}
	}
}

// begin gives a writer a new epoch. It returns false if the writer has to wait for a producer id.
func (s *Set) begin(w *Writer, need core.Need) bool {
	p := s.producer
	// The set drops its producer id if no epoch is left, if this writer needs another, or if it may be of another cluster.
	// The last check is for a writer under a rule, whose first plain batch can come long after the lease.
	if p != nil && (p.isWorn(1) || need == core.ProducerID && p == w.producer || w.hasRule && w.producer == nil && !s.isValid(p)) {
		s.producer, p = nil, nil
	}
	if p == nil {
		s.leaseInBackground(w)
		return false
	}
	w.core.Begin(p.ID, p.nextEpoch(w))
	w.producer = p
	return true
}

// leaseInBackground gets the set a producer id, if the brokers have refused its last one, or it has none.
func (s *Set) leaseInBackground(w *Writer) {
	if w.troubleSince == 0 {
		w.troubleSince = s.cfg.Clock.Now()
	}
	if s.leasing {
		return
	}
	s.leasing = true
	topic := w.Topic
	s.background(func() {
		p, err := s.newProducer(func() (Lease, error) { return s.lease(topic) })
		s.change(func() {
			s.leasing = false
			if err == nil {
				s.replaceProducer(p)
				s.setAllReady()
				return
			}
			for _, w := range slices.Clone(s.busy) {
				if need := w.core.Need(); need == core.Epoch || need == core.ProducerID {
					s.fail(w, step.Failure(wire.NotEnoughReplicas))
				}
			}
		})
	})
}

// lease asks for a producer id until it gets one, or the brokers refuse. topic is the handle of one that exists.
func (s *Set) lease(topic uint32) (l Lease, err error) {
	var pauses backoff.Pauses
	deadline := time.Now().Add(s.cfg.GiveUp)
	for {
		if s.client.SASLPassthrough.Load() {
			l.KnownTopic = topic
			l.ID, l.Epoch, err = s.leaseWithLogin()
		} else {
			l.ID, l.Epoch, err = s.cfg.Cluster.LeaseProducerID(s.client.Topics.ClusterID())
		}
		if err == nil || errors.Is(err, upstream.ErrNoProducerIDs) || errors.Is(err, upstream.ErrOtherCluster) || errors.Is(err, errLinkEnded) {
			return l, err
		}
		s.client.Log().Debug("no producer id yet", zap.Error(err))
		if !pauses.Wait(s.ctx, deadline) {
			return l, err
		}
	}
}

// leaseWithLogin asks for a producer id over the connection of a client that logs in itself.
func (s *Set) leaseWithLogin() (id int64, epoch int16, err error) {
	if s.cfg.Dialer.Emulates() {
		return s.cfg.Cluster.LeaseProducerID("")
	}
	s.conn.Lock()
	home := s.home
	s.conn.Unlock()
	if home == nil {
		return 0, 0, errLinkEnded
	}
	resp, err := home.roundTrip(s.ctx, kmsg.NewPtrInitProducerIDRequest())
	if err != nil {
		return 0, 0, err
	}
	r := resp.(*kmsg.InitProducerIDResponse)
	err = kafkaerr.FromCode(r.ErrorCode)
	if err != nil && !kafkaerr.IsRetriable(r.ErrorCode) {
		err = fmt.Errorf("%w: %w", upstream.ErrNoProducerIDs, err)
	}
	return r.ProducerID, r.ProducerEpoch, err
}

// maxLeft limits the partitions whose sequence numbers a producer keeps.
const maxLeft = 10_000

// releaseProducer puts the set's producer into the pool. It stays out if batches are in doubt: a higher epoch would
// keep them from being finished.
func (s *Set) releaseProducer() {
	s.conn.Lock()
	defer s.conn.Unlock()
	s.releaseSlots()
	p := s.producer
	s.producer = nil
	if p == nil || s.leftDoubts {
		return
	}
	if p.left == nil || len(p.left) > maxLeft {
		if p.left != nil {
			p.forget()
		}
		p.left = make(map[topics.Partition]core.Sequence)
	}
	for at, w := range s.writers {
		switch {
		case w.producer != p:
		case w.stored > 0:
			p.left[at] = w.core.Sequence
		default:
			p.forget()
		}
	}
	s.cfg.pool.put(p)
}

// pool holds the producers that no connection uses.
type pool struct {
	mu   sync.Mutex
	free []*producer
}

// take removes the newest producer that suits from the pool, and returns it, or nil. It drops those that are not valid.
func (ps *pool) take(isValid, suits func(*producer) bool) *producer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.free = slices.DeleteFunc(ps.free, func(p *producer) bool { return !isValid(p) })
	for i, p := range slices.Backward(ps.free) {
		if suits(p) {
			ps.free = slices.Delete(ps.free, i, i+1)
			return p
		}
	}
	return nil
}

func (ps *pool) hasOneOf(user string) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.ContainsFunc(ps.free, func(p *producer) bool { return p.KnownTopic != 0 && p.user == user })
}

func (ps *pool) put(p *producer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.free = append(ps.free, p)
}
