package proxy

import (
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/proxy/topics"
	"github.com/oncegate/oncegate/proxy/writers"
)

// stampable reports whether batch i has no producer id and can get one. It can't if it is
// decided on already.
func (s *requests) stampable(p *pending, i int) bool {
	part := &s.produce.Partitions[i]
	return p.batches[i].fate == fateUntracked && part.Problem == wire.BatchOK && part.Batch.ProducerID < 0 && !part.Batch.Control() && !part.Batch.Transactional() &&
		!s.topics.RefusesStamps(part)
}

// haveStamps makes p.stamps as long as p.batches.
func (p *pending) haveStamps() {
	for len(p.stamps) < len(p.batches) {
		p.stamps = append(p.stamps, stamped{})
	}
}

// stampAll makes the batches without a producer id safe to send twice. Records that are a
// retry of stored ones are left out. The others get a producer id and sequence of Oncegate's.
// If records were left out, p.request is a new frame afterwards.
func (s *requests) stampAll(p *pending) error {
	if !s.proxy.cfg.Stamp || s.unstampable.Load() || !s.anyStampable(p) {
		return nil
	}
	p.haveStamps()
	if s.findPlaces(p); !s.isNewest(p) {
		return errOvertaken
	}
	// This comes before anything is changed: if there is no producer id, the request is
	// forwarded as it came.
	switch err := s.haveProducer(); {
	case err == errUnstampable:
		for i := range p.stamps {
			if p.stamps[i].Place.Client != "" {
				p.stamps[i] = stamped{}
				s.replaceValues(p.request, i)
			}
		}
		return nil
	case err != nil:
		return s.withoutStamps(p, err)
	}
	var shorter map[int][]byte
	var policy policyOf
	s.sureOf = -1
	for i := range s.produce.Partitions {
		if !s.stampable(p, i) {
			continue
		}
		rest, err := s.leaveOut(p, i, &policy)
		if err != nil {
			return s.withoutStamps(p, err)
		}
		if rest != nil {
			if shorter == nil {
				shorter = make(map[int][]byte)
			}
			shorter[i] = rest
		}
	}
	if shorter != nil {
		if err := s.replaceRecords(p, shorter); err != nil {
			return err
		}
	}
	// A topic may have got another handle while a retry had to wait.
	if s.handlesAt != s.topics.Version() {
		s.findPlaces(p)
		if err := s.haveProducer(); err != nil {
			return s.withoutStamps(p, err)
		}
	}
	for i := range s.produce.Partitions {
		if !s.stampable(p, i) {
			continue
		}
		if err := s.stamp(p, i); err != nil {
			return s.withoutStamps(p, err)
		}
	}
	if s.out.gone.Load() && !s.isNewest(p) { // stamping may have taken a while
		return errOvertaken
	}
	return nil
}

func (s *requests) anyStampable(p *pending) bool {
	for i := range s.produce.Partitions {
		if s.stampable(p, i) {
			return true
		}
	}
	return false
}

// withoutStamps answers the batches that can't be stamped now with a retriable error.
func (s *requests) withoutStamps(p *pending, err error) error {
	if s.ctx.Err() != nil {
		return err
	}
	code := int16(codeRequestTimedOut)
	if errors.Is(err, sarama.ErrNotLeaderForPartition) {
		code = codeNotLeader
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log().Debug("can't stamp batches now; the client gets a retriable error", zap.Error(err))
	for i := range p.stamps {
		if p.stamps[i].Place.Client != "" {
			s.unstamp(&p.stamps[i])
			p.batches[i].answerLocally(failure(code))
		}
	}
	return nil
}

// unstamp undoes what was decided on a batch that is not sent after all; mu is held.
func (s *requests) unstamp(st *stamped) {
	if st.Claims != nil || st.Copy != nil {
		s.proxy.receipts.Undo(st.Claims, st.Copy)
	}
	st.leave()
}

// findPlaces sets the places of the batches that are to be stamped. The topics' handles are
// all of one version.
func (s *requests) findPlaces(p *pending) {
	for again := true; again; {
		s.handlesAt = s.topics.Version()
		var topic topics.Cursor
		for i := range s.produce.Partitions {
			if part := &s.produce.Partitions[i]; s.stampable(p, i) {
				p.stamps[i].Place = stamp.Place{Client: s.who.Load().place, Topic: topic.Of(s.topics, part), Partition: part.Index}
			}
		}
		again = s.handlesAt != s.topics.Version()
	}
}

// isNewest reports whether the request is the last that the client has sent for its
// partitions. It isn't if the client has closed this connection and has written to one of the
// partitions over a newer one. The newer connection has brought its retry already.
func (s *requests) isNewest(p *pending) bool {
	before := s.writer.Joined()
	newest, alone := s.begins(p)
	if !alone {
		// The client may have closed another connection, and now send again what it sent there.
		// One look is enough for requests that were read together, unless other connections matter now.
		if now := (look{s.in.Reads(), s.writer.Joined()}); now != s.looked {
			s.looked = now
			s.lookBeside(p, now.joined != before)
			s.proxy.ends.Look()
		}
		s.overtake(p)
	}
	return newest || !s.out.gone.Load()
}

// look is the moment in which a session looked for connections that have ended.
type look struct{ reads, joined uint64 }

// overtake looks for the client's batches that still wait at earlier leaders of p's partitions.
// After a kill, they must not be sent to the new leader: p may hold newer values.
func (s *requests) overtake(p *pending) {
	if s.proxy.cfg.Journal == nil {
		return
	}
	for i := range p.stamps {
		at := p.stamps[i].Place
		for _, link := range s.writer.Moves(topics.Partition{Topic: at.Topic, Index: at.Partition}, s.endpoint) {
			if other, ok := s.proxy.links.Load(link); ok && other.(*session).endpoint != s.endpoint {
				other.(*session).leaveToClient(at)
			}
		}
	}
}

// leaveToClient notes that only the client may send its unanswered batches for a place again.
func (s *session) leaveToClient(at stamp.Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.pending.size {
		stamps := s.pending.at(i).stamps
		for j := range stamps {
			if stamps[j].Place == at {
				stamps[j].LeaveToClient()
			}
		}
	}
}

// begins records that the client writes to p's partitions over this connection. newest is
// false if the client has written to one of them over a newer connection. alone is false if it
// has written to one over another connection that may still be open.
func (s *requests) begins(p *pending) (newest, alone bool) {
	newest, alone = true, true
	for i := range p.stamps {
		at := &p.stamps[i].Place
		now := solo{s.writer, topics.Partition{Topic: at.Topic, Index: at.Partition}, s.writer.Joined()}
		if at.Client == "" || now == s.solo {
			continue
		}
		n, a := s.writer.Begins(s.link, now.to, s.proxy.isOpen)
		if n && a {
			s.solo = now
		}
		newest, alone = newest && n, alone && a
	}
	return newest, alone
}

// solo is a partition that a client writes to over one connection only. That stays true until
// writer.Joined changes. It saves a lock that all connections of the client share.
type solo struct {
	writer *writers.Writer
	to     topics.Partition
	joined uint64 // read before writer.Begins, so that no join is missed
}

// stamp gives a batch its place in a lane.
func (s *requests) stamp(p *pending, i int) error {
	part, st := &s.produce.Partitions[i], &p.stamps[i]
	if err := s.takeLane(st, false); err != nil {
		return err
	}
	b := s.produce.Records(p.request[frame.LengthPrefix:], i)
	st.seal(b, part.Batch.RecordCount)
	part.Batch.ProducerID, part.Batch.ProducerEpoch, part.Batch.BaseSequence = st.Slot.ProducerID, st.Slot.Epoch, st.Slot.First
	st.Sent, p.batches[i].fate = true, fateStamped
	return nil
}

// takeLane finds a lane for a batch. It waits while too many batches for the same partition are
// in flight.
func (s *requests) takeLane(st *stamped, hasKeys bool) error {
	at := topics.Partition{Topic: st.Place.Topic, Index: st.Place.Partition}
	for {
		for range s.producers {
			s.inTurn %= len(s.producers)
			if t, slot, ok := s.producers[s.inTurn].Take(at, s.link, s.proxy.seconds(), hasKeys); ok {
				st.turn, st.Slot = t, slot
				return nil
			}
			s.inTurn++
		}
		if err := s.haveProducer(); err != nil {
			return err
		}
		if len(s.producers) < mostStamped && !s.unstampable.Load() {
			err := s.addProducer()
			if err == nil {
				continue
			}
			if err != errUnstampable {
				return err
			}
			// The producers that the session has must do.
		}
		if !s.lanesWanted.Swap(true) {
			continue // a lane may have become free before anybody knew that one is wanted
		}
		if err := s.await(nil, nil); err != nil {
			return err
		}
	}
}

// noteSent notes in the journal which stamped batches of p are about to go upstream; mu is held.
func (s *requests) noteSent(p *pending) {
	j := s.proxy.cfg.Journal
	if j == nil || len(p.stamps) == 0 {
		return
	}
	// The next requests are read right into the journal, unless the client may send its password again.
	ownLogin := s.saslSeen.Load()
	if s.in.Memory == nil && !ownLogin {
		s.in.Memory = j.Chunk
	}
	// A client on another machine may come back through another Oncegate, and write newer values.
	again := s.host == loopback && !ownLogin
	now := time.Now().UnixMilli()
	topic, of := outcome.Topic{}, -1
	for i := range p.stamps {
		st, part := &p.stamps[i], &s.produce.Partitions[i]
		if p.batches[i].fate != fateStamped || st.Refilled() { // the older batch in that slot has its note
			continue
		}
		if part.TopicIndex != of {
			topic, of = s.topics.Describe(part.Topic, part.TopicID), part.TopicIndex
		}
		s.proxy.receipts.Sending(&st.Batch, topic, now, again, s.produce.Records(p.request[frame.LengthPrefix:], i), p.chunk)
	}
}

// replaceRecords replaces the records of some partitions in p's request.
func (s *requests) replaceRecords(p *pending, others map[int][]byte) error {
	h := s.produce.Header
	req := kmsg.NewPtrProduceRequest()
	req.Version = h.Version
	if err := req.ReadFrom(p.request[frame.LengthPrefix+h.Len:]); err != nil {
		return fmt.Errorf("a Produce request can't be decoded: %w", err)
	}
	i := 0
	for t := range req.Topics {
		for part := range req.Topics[t].Partitions {
			if b, ok := others[i]; ok {
				req.Topics[t].Partitions[part].Records = b
			}
			i++
		}
	}
	out := req.AppendTo(append([]byte(nil), p.request[:frame.LengthPrefix+h.Len]...))
	frame.SetLength(out)
	if p.chunk != nil {
		p.chunk.Release()
	}
	p.chunk, p.request, p.sent = nil, out, out
	return s.produce.Peek(out[frame.LengthPrefix:])
}
