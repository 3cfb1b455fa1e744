package proxy

import (
	"errors"
	"slices"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/lanes"
	"github.com/oncegate/oncegate/upstream"
)

// seal writes the slot into a batch of so many records.
func (st *stamped) seal(b []byte, count int32) {
	wire.StampBatch(b, st.Slot.ProducerID, st.Slot.Epoch, st.Slot.First)
	st.turn.Records = count
}

// leave gives up a slot that nothing was written into. If keys may be pending in it, it can't be
// used for other records.
func (st *stamped) leave() {
	if st.keyed != nil {
		st.turn.Park(st.keyed.Mine.From)
	} else {
		st.turn.Free(false)
	}
	*st = stamped{}
}

// mostStamped is how many batches without a producer id may be in flight for one
// partition of a session.
const mostStamped = dedup.MaxInFlight

// errUnstampable means that a request is forwarded without stamps.
var errUnstampable = errors.New("the brokers give no producer ids")

// need returns what a producer must suit to stamp the session's request.
func (s *requests) need() lanes.Need {
	return lanes.Need{
		Topics: s.topics, Version: s.handlesAt, Contact: s.proxy.contact.Load(), ByID: s.produce.Header.Version >= namesByID,
		OwnLogin: s.saslSeen.Load(), User: s.user, Confirmed: s.confirmed,
	}
}

// giveBack lets other sessions use a producer.
func (s *session) giveBack(p *lanes.Producer) {
	s.tell(p, s.proxy.departed.note)
	s.proxy.producers.Put(p)
}

// haveProducer makes sure that the session has a producer that can stamp its request, and
// gives back those that can't.
func (s *requests) haveProducer() error {
	need := s.need()
	for i := len(s.producers) - 1; i >= 0; i-- {
		if p := s.producers[i]; !p.Suits(&need) {
			s.giveBack(p)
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
	need := s.need()
	p := s.proxy.producers.Take(&need)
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
func (s *requests) newProducer() (*lanes.Producer, error) {
	if s.saslSeen.Load() {
		return s.newProducerOfClient()
	}
	s.flush()
	need := s.need() // before the id is given
	id, epoch, err := s.proxy.cfg.Cluster.LeaseProducerID(s.topics.ClusterID())
	if errors.Is(err, upstream.ErrOtherCluster) || !s.sameCluster() { // the client has to connect again
		s.kill()
		return nil, s.ctx.Err()
	}
	if err != nil {
		return nil, s.noProducer(err)
	}
	return lanes.New(id, epoch, &need, 0), nil
}

// newProducerOfClient returns a producer whose id the client's own login gets.
func (s *requests) newProducerOfClient() (*lanes.Producer, error) {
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
	need := s.need()
	return lanes.New(id, epoch, &need, witness), nil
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
