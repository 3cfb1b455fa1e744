package proxy

import (
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/stats"
)

// leaveOut looks for records of batch i that are a retry of open copies. If it finds some, it
// returns a batch of the others. If all are retries, it answers the batch itself.
func (s *requests) leaveOut(p *pending, i int, policy *policyOf) (rest []byte, err error) {
	receipts, st, part := s.proxy.receipts, &p.stamps[i], &s.produce.Partitions[i]
	sure := s.sureOf == part.TopicIndex
	if sure {
		st.Place.Topic = s.topics.Handle(part.Topic, part.TopicID)
	}
	if !receipts.Knows(st.Place) {
		return nil, nil
	}
	// Without the topic's name, Oncegate can't ask whether the topic still exists.
	if name, err := s.nameOf(part); name == "" {
		if err == nil { // the broker that was asked may lag, and the leader would store a retry again
			p.batches[i].answerLocally(unknownTopic(part))
		}
		return nil, err
	}
	b := s.produce.Records(p.request[frame.LengthPrefix:], i)
	if wire.SumBatch(b) != part.Batch.CRC {
		return nil, nil // it was damaged on its way: the broker will refuse it
	}
	digests, err := receipts.Digest(b)
	if err != nil {
		s.replaceOlder(st.Place, nil)
		return nil, nil // it is too large to look into
	}
	// If the brokers have no topic ids, a topic that was deleted and created again can't be
	// recognised by its name. The log tells whether it holds the copies.
	var found []*stamp.Copy
	var throttle int32
	tail := new(stamp.Tail)
	for {
		v, changed := receipts.Submit(stamp.Question{Place: st.Place, Records: digests, Gone: s.out.gone.Load(), Sure: sure, Tail: tail})
		switch v.Kind {
		case stamp.New:
			st.Records = digests
			return nil, nil
		case stamp.Drop:
			p.batches[i].answerLocally(failure(codeRequestTimedOut))
			return nil, nil
		case stamp.Wait:
			sure, s.sureOf = false, -1
			if err := s.await(changed, nil); err != nil {
				return nil, err
			}
		case stamp.Confirm:
			switch err := s.confirmTopic(p, i); err {
			case nil:
				sure, s.sureOf = true, part.TopicIndex
			case errNoTopic: // a broker that has just started may not know its topics yet
				p.batches[i].answerLocally(unknownTopic(part))
				return nil, nil
			case sarama.ErrTopicAuthorizationFailed: // the client's own login has lost its rights
				p.batches[i].answerLocally(failure(codeTopicAuthorization))
				return nil, nil
			default:
				return nil, err
			}
		case stamp.Ask:
			if err := s.askTail(i, tail, policy); err != nil {
				return nil, err
			}
		case stamp.Read:
			if err := s.readTail(i, tail, digests, v.From); err != nil {
				return nil, err
			}
		case stamp.LeaveOut:
			if !s.hasTopicID(i) {
				all := slices.DeleteFunc(copiesOf(v.Claims), func(c *stamp.Copy) bool { return slices.Contains(found, c) })
				if len(all) > 0 {
					s.sureOf = -1
					receipts.Undo(v.Claims, nil)
					for _, c := range all {
						if err := s.search(i, c); err != nil {
							return nil, err
						}
					}
					found = append(found, all...)
					continue
				}
			}
			rest, err = s.answerClaims(p, i, v.Claims, digests)
			if throttle > 0 { // if the rest goes upstream, the broker tells it again
				p.batches[i].answer.Details = &wire.Details{ThrottleMillis: throttle}
			}
			return rest, err
		case stamp.Fill:
			if v.Whole {
				wire.StampBatch(b, v.Copy.Slot.ProducerID, v.Copy.Slot.Epoch, v.Copy.Slot.First)
				s.mu.Lock()
				st.Refill(v)
				s.holdClaims(p, st)
				s.mu.Unlock()
				p.batches[i].fate, p.batches[i].retry = fateStamped, true
				return nil, nil
			}
			s.sureOf = -1 // this takes a while
			stored, told, err := s.fill(p, i, v)
			if err != nil || p.batches[i].fate == fateLocal {
				return nil, err
			}
			if throttle = max(throttle, told); stored {
				found = append(found, v.Copy)
			}
		case stamp.Search:
			s.sureOf = -1
			if err := s.search(i, v.Copy); err != nil {
				return nil, err
			}
		}
	}
}

// fill carries out a Fill verdict that isn't Whole. If the broker refuses the records, fill answers
// batch i. throttle is how long the broker wants the client to pause, in milliseconds.
func (s *requests) fill(p *pending, i int, v stamp.Verdict) (stored bool, throttle int32, err error) {
	var told *kmsg.ProduceResponse
	stored, code, err := s.proxy.receipts.Fill(v, s.produce.Records(p.request[frame.LengthPrefix:], i), func(some []byte) (_ *kmsg.ProduceResponseTopicPartition, err error) {
		if told, err = s.ask(i, some); err != nil {
			return nil, err
		}
		return &told.Topics[0].Partitions[0], nil
	})
	switch {
	case err != nil:
		return false, 0, err
	case s.refusesStamps(code, p.stamps[i].Place.Topic):
		p.batches[i].answerLocally(failure(codeNotEnoughReplicas))
	case code != codeNone:
		p.batches[i].answerLocally(refusedInSlot(told, v.Claims))
	}
	return stored, told.ThrottleMillis, nil
}

// replaceValues tells the core that batch i is written without a stamp, so that it may replace
// older values of its keys. Usually nothing is open, and this costs only a look at a counter.
func (s *requests) replaceValues(request []byte, i int) {
	part, receipts := &s.produce.Partitions[i], s.proxy.receipts
	if s.writer.Plain() { // it may have closed such a connection just now
		s.proxy.ends.Look()
	}
	if receipts.Empty() || part.Problem != wire.BatchOK {
		return
	}
	at := stamp.Place{Client: s.who.Load().place, Topic: s.topics.Known(part.Topic, part.TopicID), Partition: part.Index}
	if at.Topic == 0 || !receipts.Knows(at) {
		return
	}
	digests, _ := receipts.Digest(s.produce.Records(request[frame.LengthPrefix:], i)) // nil if it can't be read
	s.replaceOlder(at, digests)
}

// replaceOlder ends the receipts for older values of the records' keys. It waits until it is known
// what an ended connection, or an earlier process, has left open.
func (s *requests) replaceOlder(at stamp.Place, digests []stamp.Record) {
	timer := time.NewTimer(s.proxy.cfg.GiveUp)
	defer timer.Stop()
	for !s.out.gone.Load() {
		changed := s.proxy.receipts.Unsettled(at)
		if changed == nil || s.await(changed, timer.C) != nil {
			break
		}
	}
	s.proxy.receipts.Replace(at, digests)
}

// confirmTopic asks the brokers whether the topic of batch i is still the one that its open
// copies belong to. If it was deleted and created again, the new topic has no open copies.
//
// The answer comes behind those to the connection's earlier batches. So it is known by then whether
// a newer value of a key is acknowledged.
func (s *requests) confirmTopic(p *pending, i int) error {
	part, st := &s.produce.Partitions[i], &p.stamps[i]
	s.flush()
	if err := s.askTopics(s.topics.Name(part.Topic, part.TopicID)); err != nil {
		return err
	}
	if !s.hasTopicID(i) { // askTopics may have asked nothing
		if _, err := s.question(kmsg.NewPtrApiVersionsRequest()); err != nil {
			return err
		}
	}
	st.Place.Topic = s.topics.Handle(part.Topic, part.TopicID)
	return nil
}

// unknownTopic returns the answer of a broker that doesn't know a batch's topic. After it, clients
// ask for the topic again.
func unknownTopic(part *wire.ProducePartition) wire.PartitionAnswer {
	if len(part.Topic) == 0 {
		return failure(dedup.CodeUnknownTopicID)
	}
	return failure(dedup.CodeUnknownTopicOrPartition)
}

// refuseRetries answers the batches that may be retries, if the broker has just said that it doesn't
// know their topic. With a client's own login, they would pass without a stamp. The broker may know
// the topic by the time they arrive.
func (s *requests) refuseRetries(p *pending) {
	for i := range s.produce.Partitions {
		part := &s.produce.Partitions[i]
		at := stamp.Place{Client: s.who.Load().place, Topic: s.topics.Known(part.Topic, part.TopicID), Partition: part.Index}
		if _, ok := s.confirmed[at.Topic]; !ok && s.stampable(p, i) && s.proxy.receipts.Knows(at) {
			p.batches[i].answerLocally(unknownTopic(part))
		}
	}
}

// hasTopicID reports whether the brokers have told the id of batch i's topic.
func (s *requests) hasTopicID(i int) bool {
	part := &s.produce.Partitions[i]
	return s.topics.ID(part.Topic, part.TopicID) != [16]byte{}
}

// copiesOf returns the copies that were claimed, each one once.
func copiesOf(claims []stamp.Claim) (all []*stamp.Copy) {
	for _, one := range claims {
		if one.Copy != nil && !slices.Contains(all, one.Copy) {
			all = append(all, one.Copy)
		}
	}
	return all
}

// holdClaims makes clientEnds give back the claims for a batch of p that isn't in the queue
// yet; mu is held.
func (s *requests) holdClaims(p *pending, st *stamped) {
	s.deciding = p
	if s.out.ended.Load() {
		s.returnClaims(st)
	}
}

// answerClaims leaves the claimed records of batch i out, and returns a batch of the others.
// If there are none, it answers the batch.
func (s *requests) answerClaims(p *pending, i int, claims []stamp.Claim, digests []stamp.Record) (rest []byte, err error) {
	st, left := &p.stamps[i], digests[:0]
	s.mu.Lock()
	st.Claims = claims
	s.holdClaims(p, st)
	s.mu.Unlock()
	for at, c := range claims {
		if c.Copy == nil {
			left = append(left, digests[at])
		}
	}
	s.proxy.stats.RecordsLeftOut.Add(uint64(len(claims) - len(left)))
	if len(left) == 0 { // count does the rest
		a := failure(codeNone)
		a.BaseOffset = s.proxy.receipts.Offset(claims, unknownOffset)
		p.batches[i].answerLocally(a)
		return nil, nil
	}
	st.Records = left
	s.proxy.stats.PartlyLeftOut.Add(1)
	s.proxy.stats.Clients.Retried(s.name())
	part := &s.produce.Partitions[i]
	s.noteStopped(stats.LeftOut, part.Topic, part.TopicID, part.Index, unknownOffset)
	decoded, err := records.Decode(s.produce.Records(p.request[frame.LengthPrefix:], i))
	if err != nil {
		return nil, err
	}
	return decoded.Subset(func(at int) bool { return claims[at].Copy == nil })
}

// search looks in the log for what fills the slot of an older batch, in the topic of batch i.
func (s *requests) search(i int, c *stamp.Copy) error {
	part := &s.produce.Partitions[i]
	s.flush()
	find := s.proxy.cfg.Cluster.FindBatch
	if s.saslSeen.Load() { // only the client may read the log
		find = s.findBatch
	}
	return s.proxy.receipts.Search(s.ctx, c, s.topics.Name(part.Topic, part.TopicID), find, s.log())
}
