package stamping

import (
	"slices"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/grouping"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/stats"
)

// leaveOut looks for records of batch i that are a retry of open copies. If it finds some, it
// returns a batch of the others. If all are retries, it answers the batch itself.
func (s *Step) leaveOut(p *step.Request, i int, policy *policyOf) (rest []byte, err error) {
	receipts, st, part := s.cfg.Receipts, &p.Stamps[i], &s.view.Partitions[i]
	sure := s.sureOf == part.TopicIndex
	if sure {
		st.Place.Topic = s.client.Topics.Handle(part.Topic, part.TopicID)
	}
	if !receipts.Knows(st.Place) {
		return nil, nil
	}
	// Without the topic's name, Oncegate can't ask whether the topic still exists.
	if name, err := s.ask.NameOf(part); name == "" {
		if err == nil { // the broker that was asked may lag, and the leader would store a retry again
			p.Batches[i].AnswerLocally(unknownTopic(part))
		}
		return nil, err
	}
	b := s.view.RecordsOf(i)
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
	var unsure []*stamp.Copy // see noteLeftOut
	var throttle int32
	tail := new(stamp.Tail)
	for {
		v, changed := receipts.Submit(stamp.Question{Place: st.Place, Records: digests, Gone: s.client.Gone.Load(), Sure: sure, Tail: tail})
		switch v.Kind {
		case stamp.New:
			st.Records = digests
			return nil, nil
		case stamp.Drop:
			if p.Group != nil && len(p.Group.Joined[i].Counts) > 1 { // some of its parts may be new
				p.PutOff(i, grouping.Smaller)
				return nil, nil
			}
			p.Batches[i].AnswerLocally(step.Failure(wire.RequestTimedOut))
			return nil, nil
		case stamp.Wait:
			sure, s.sureOf = false, -1
			if err := s.conn.Wait(changed, nil); err != nil {
				return nil, err
			}
		case stamp.Confirm:
			switch err := s.confirmTopic(p, i); err {
			case nil:
				sure, s.sureOf = true, part.TopicIndex
			case ask.ErrNoTopic: // a broker that has just started may not know its topics yet
				p.Batches[i].AnswerLocally(unknownTopic(part))
				return nil, nil
			case sarama.ErrTopicAuthorizationFailed: // the client's own login has lost its rights
				p.Batches[i].AnswerLocally(step.Failure(wire.TopicAuthorizationFailed))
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
			noteLeftOut(&p.Batches[i], v.Claims, unsure)
			rest, err = s.answerClaims(p, i, v.Claims, digests)
			if throttle > 0 { // if the rest goes upstream, the broker tells it again
				p.Batches[i].Answer.Details = &wire.Details{ThrottleMillis: throttle}
			}
			return rest, err
		case stamp.Fill:
			if v.Whole {
				wire.StampBatch(b, v.Copy.Slot.ProducerID, v.Copy.Slot.Epoch, v.Copy.Slot.First)
				s.conn.Lock()
				st.Refill(v)
				s.holdClaims(p, st)
				s.conn.Unlock()
				p.Batches[i].Fate, p.Batches[i].Retry = step.Stamped, true
				return nil, nil
			}
			s.sureOf = -1 // this takes a while
			stored, told, err := s.fill(p, i, v)
			if err != nil || p.Batches[i].Fate == step.Local {
				return nil, err
			}
			throttle = max(throttle, told.ThrottleMillis)
			if stored {
				found = append(found, v.Copy)
			}
			if stored && !s.hadBatch(st.Place, i, told) {
				unsure = append(unsure, v.Copy)
			}
		case stamp.Search:
			s.sureOf = -1
			if err := s.search(i, v.Copy); err != nil {
				return nil, err
			}
		}
	}
}

// confirmTopic asks the brokers whether the topic of batch i is still the one that its open
// copies belong to. If it was deleted and created again, the new topic has no open copies.
//
// The answer comes behind those to the connection's earlier batches. So it is known by then whether
// a newer value of a key is acknowledged.
func (s *Step) confirmTopic(p *step.Request, i int) error {
	part, st := &s.view.Partitions[i], &p.Stamps[i]
	s.conn.Flush()
	if err := s.ask.Topics(s.client.Topics.Name(part.Topic, part.TopicID)); err != nil {
		return err
	}
	if !s.hasTopicID(i) { // Topics may have asked nothing
		if _, err := s.conn.Question(kmsg.NewPtrApiVersionsRequest()); err != nil {
			return err
		}
	}
	st.Place.Topic = s.client.Topics.Handle(part.Topic, part.TopicID)
	return nil
}

// unknownTopic returns the answer of a broker that doesn't know a batch's topic. After it, clients
// ask for the topic again.
func unknownTopic(part *wire.ProducePartition) wire.PartitionAnswer {
	if len(part.Topic) == 0 {
		return step.Failure(wire.UnknownTopicID)
	}
	return step.Failure(wire.UnknownTopicOrPartition)
}

// RefuseRetries answers the batches that may be retries, if the broker has just said that it doesn't
// know their topic. With a client's own login, they would pass without a stamp. The broker may know
// the topic by the time they arrive.
func (s *Step) RefuseRetries(p *step.Request) {
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		at := stamp.Place{Client: s.client.Digest(), Topic: s.client.Topics.Known(part.Topic, part.TopicID), Partition: part.Index}
		if !s.ask.IsConfirmed(at.Topic) && s.stampable(p, i) && s.cfg.Receipts.Knows(at) {
			p.Batches[i].AnswerLocally(unknownTopic(part))
		}
	}
}

// hasTopicID reports whether the brokers have told the id of batch i's topic.
func (s *Step) hasTopicID(i int) bool {
	part := &s.view.Partitions[i]
	return s.client.Topics.ID(part.Topic, part.TopicID) != [16]byte{}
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

// answerClaims leaves the claimed records of batch i out, and returns a batch of the others.
// If there are none, it answers the batch.
func (s *Step) answerClaims(p *step.Request, i int, claims []stamp.Claim, digests []stamp.Record) (rest []byte, err error) {
	st, left := &p.Stamps[i], digests[:0]
	s.conn.Lock()
	st.Claims = claims
	s.holdClaims(p, st)
	s.conn.Unlock()
	for at, c := range claims {
		if c.Copy == nil {
			left = append(left, digests[at])
		}
	}
	s.cfg.Stats.RecordsLeftOut.Add(uint64(len(claims) - len(left)))
	if len(left) == 0 { // CountOwn does the rest
		a := step.Failure(wire.None)
		a.BaseOffset = s.cfg.Receipts.Offset(claims, step.UnknownOffset)
		p.Batches[i].AnswerLocally(a)
		if p.Group != nil {
			s.placeParts(p.Group.Joined[i], claims, step.UnknownOffset)
		}
		return nil, nil
	}
	st.Records, p.Batches[i].Shortened = left, true
	if p.Group != nil {
		p.Group.Joined[i].Left = countLeft(p.Group.Joined[i].Counts, claims)
	}
	part := &s.view.Partitions[i]
	for range countPartial(p, i, claims) {
		s.cfg.Stats.PartlyLeftOut.Add(1)
		s.cfg.Stats.Clients.Retried(s.client.Name())
		s.client.NoteStopped(stats.LeftOut, part.Topic, part.TopicID, part.Index, step.UnknownOffset)
	}
	decoded, err := records.Decode(s.view.RecordsOf(i))
	if err != nil {
		return nil, err
	}
	return decoded.Subset(func(at int) bool { return claims[at].Copy == nil })
}
