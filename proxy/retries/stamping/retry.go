package stamping

import (
	"cmp"
	"slices"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer"
)

// retry is a batch that may be a retry of open copies.
type retry struct {
	index     int // its index in the request
	digests   []stamp.Record
	tail      stamp.Tail
	confirmed bool          // the broker has confirmed that its topic is still the same
	fillsGap  bool          // its first attempt may not be stored; see mayDrop
	fills     []*slotWrite  // its writes into old slots that have no response yet
	found     []*stamp.Copy // see stamp.Question.Seen
	unsure    []*stamp.Copy // see noteLeftOut
	throttle  int32
	logStart  int64  // from the response to a chain, or to a write into an old slot; −1 if there was none
	rest      []byte // the batch without its retries; nil if no record or every record is a retry
}

// decideRetries decides on the batches of p whose client has open copies, side by side. It returns those that were
// shortened. It fails only if the connection has ended.
func (s *Step) decideRetries(p *step.Request) (shortened step.Replacements, failure error) {
	s.askedAhead = false
	s.ask.Tasks.Run(len(p.Batches), func(i int) {
		r, err := s.newRetry(p, i)
		if r != nil {
			err = s.decideRetry(p, r)
			shortened.Add(i, r.rest)
		}
		if err != nil {
			failure = cmp.Or(failure, s.failBatch(p, i, err))
		}
	})
	return shortened, failure
}

// newRetry prepares the decision on batch i. It returns nil if the batch can't be a retry, or if it has given
// the batch an error.
func (s *Step) newRetry(p *step.Request, i int) (*retry, error) {
	if !isForWriter(p, i) || s.view.Partitions[i].Batch.ProducerID >= 0 {
		return nil, nil
	}
	st, part := &p.Stamps[i], &s.view.Partitions[i]
	if !s.cfg.Receipts.MayHaveRetries(st.Place) {
		return nil, nil
	}
	// A batch that is never sent must not outdate the values in the copies that the leader's error has just opened.
	if failure := s.set.Failure(s.taken[i]); failure != nil {
		p.Batches[i].RespondLocally(s.forClient(*failure, s.taken[i].Target))
		return nil, nil
	}
	// Without the topic's name, Oncegate can't ask whether the topic still exists.
	name, err := s.ask.NameOf(part)
	if name == "" {
		if err == nil {
			// The broker that was asked may lag. If the batch were forwarded, the leader might store a retry again.
			p.Batches[i].RespondLocally(unknownTopic(part))
		}
		return nil, err
	}
	b := s.view.RecordsOf(i)
	if wire.SumBatch(b) != part.Batch.CRC {
		return nil, nil // the batch is corrupt, and the broker will refuse it
	}
	digests, err := s.cfg.Receipts.Digest(b)
	if err != nil {
		s.replaceOlder(st.Place, nil)
		return nil, nil // the batch is too large to decode
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	r := &retry{index: i, digests: digests, found: slices.Clone(s.lastChain.found), logStart: step.UnknownOffset}
	if start, ok := s.lastChain.logStarts[st.Place]; ok {
		r.logStart = start
	}
	return r, nil
}

// decideRetry looks for the records of a batch that are a retry of open copies. If all are, it answers the batch.
func (s *Step) decideRetry(p *step.Request, r *retry) (err error) {
	i := r.index
	receipts, b, st := s.cfg.Receipts, &p.Batches[i], &p.Stamps[i]
	for err == nil && b.Disposition == step.Untracked {
		question := stamp.Question{
			Place: st.Place, Records: r.digests, Sure: r.confirmed, Tail: &r.tail, Seen: r.found, LacksTopicID: !s.hasTopicID(i),
			Gone: s.mayDrop(p, r), LeftEarly: s.checkLeftEarly(p), Link: stamp.Link(s.client.Link),
		}
		v, changed := receipts.Submit(question)
		switch v.Kind {
		case stamp.New:
			st.Records = r.digests
			return nil
		case stamp.Drop:
			if isDecided, err := s.drop(p, r, v.Claims); isDecided {
				return err
			}
		case stamp.Wait:
			if len(r.fills) > 0 {
				err = s.awaitFills(p, r)
				continue
			}
			s.ask.Tasks.YieldToAll() // other connections may wait for the writes of this request's other batches
			err = s.conn.Wait(changed, nil)
			r.confirmed = false
			s.ask.DoubtTopics()
		case stamp.Confirm:
			err = s.confirm(p, r)
		case stamp.Ask:
			err = s.askTail(i, &r.tail)
		case stamp.Read:
			err = s.readTail(i, &r.tail, r.digests, v.From)
		case stamp.Fill:
			s.fill(p, r, v)
			if v.Whole {
				err = s.awaitFills(p, r)
			}
		case stamp.Search:
			r.found = append(r.found, v.Copy)
			err = s.search(p, r, v.Copy)
		case stamp.LeaveOut:
			logStart := s.logStartOf(r, st.Place)
			if receipts.UndoIfDeleted(v.Claims, logStart) { // a success needs a copy in the log
				continue
			}
			s.conn.Lock()
			noteLeftOut(b, v.Claims, slices.Concat(r.unsure, s.lastChain.unsure))
			r.throttle, s.lastChain.throttle = max(r.throttle, s.lastChain.throttle), 0
			s.conn.Unlock()
			r.rest, err = s.skipClaimed(p, i, v.Claims, r.digests)
			if b.Disposition == step.Local {
				b.Response.LogStartOffset = logStart
			}
			if r.throttle > 0 { // if the remaining records go upstream, the broker's response has its own throttle time
				b.Response.Details = &wire.Details{ThrottleMillis: r.throttle}
			}
			return err
		}
	}
	return err
}

// logStartOf returns the log start offset that the broker has told during the decision on a retry, or −1.
func (s *Step) logStartOf(r *retry, at stamp.Place) int64 {
	if r.logStart >= 0 || s.logStarts == nil {
		return r.logStart
	}
	start, ok := s.logStarts()[topics.Partition{Topic: at.Topic, Index: at.Partition}]
	if !ok || start.ErrorCode != wire.None {
		return step.UnknownOffset
	}
	return start.Offset
}

// confirm carries out a Confirm verdict. If the topic is missing or forbidden, the batch gets an error.
func (s *Step) confirm(p *step.Request, r *retry) error {
	if !s.askedAhead {
		s.askedAhead = true
		s.AskAhead(p, true)
	}
	part := &s.view.Partitions[r.index]
	if err := s.awaitOlderValues(r); err != nil {
		return err
	}
	err := s.confirmTopic(p, r.index)
	switch err {
	case nil:
		r.confirmed = true
	case ask.ErrNoTopic: // a broker that has just started may not know its topics yet
		p.Batches[r.index].RespondLocally(unknownTopic(part))
	case sarama.ErrTopicAuthorizationFailed: // the client's own login has lost its rights
		p.Batches[r.index].RespondLocally(step.Failure(wire.TopicAuthorizationFailed))
	default:
		return err
	}
	return nil
}

// awaitOlderValues waits for the connection's earlier batches, if they may have a record key of a retry. The verdict
// depends on whether such a value is acknowledged.
func (s *Step) awaitOlderValues(r *retry) error {
	keys := make(map[uint64]bool)
	for _, record := range r.digests {
		keys[record.Key] = record.Key != 0
	}
	w := s.taken[r.index]
	mayHaveKey := hasRecordKey(r.digests) && s.set.HasPart(w, func(part *writer.Part) bool {
		if part.Request == nil {
			return false
		}
		known := part.Request.Stamps[part.Index].Records
		return known == nil || slices.ContainsFunc(known, func(record stamp.Record) bool { return keys[record.Key] })
	})
	if !mayHaveKey {
		return nil
	}
	s.ask.Tasks.Yield()
	defer s.ask.DoubtTopics()
	return s.set.AwaitAnswers(w)
}

// confirmTopic asks the brokers whether the topic of batch i is still the one that its open
// copies belong to. If it was deleted and created again, the new topic has no open copies.
func (s *Step) confirmTopic(p *step.Request, i int) error {
	part, st := &s.view.Partitions[i], &p.Stamps[i]
	if err := s.ask.Reconfirm(part); err != nil {
		return err
	}
	st.Place.Topic = s.client.Topics.Handle(part.Topic, part.TopicID)
	return nil
}

// unknownTopic returns the response of a broker that doesn't know a batch's topic. It makes clients refresh
// their metadata.
func unknownTopic(part *wire.ProducePartition) wire.PartitionResponse {
	if len(part.Topic) == 0 {
		return step.Failure(wire.UnknownTopicID)
	}
	return step.Failure(wire.UnknownTopicOrPartition)
}

// RefuseRetries is called if the broker has just said that it doesn't know a topic. It gives an error to that
// topic's batches that may be retries. For a client that logs in itself, they would otherwise be forwarded
// without a stamp. The broker may know the topic by the time they arrive, and store them again.
func (s *Step) RefuseRetries(p *step.Request) {
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if !s.ask.IsConfirmed(s.client.Topics.Known(part.Topic, part.TopicID)) && s.wants(p, i) && s.mayBeRetry(part) {
			p.Batches[i].RespondLocally(unknownTopic(part))
		}
	}
}

// hasTopicID reports whether the topic id of batch i is known.
func (s *Step) hasTopicID(i int) bool {
	part := &s.view.Partitions[i]
	return s.client.Topics.ID(part.Topic, part.TopicID) != kafkaid.NoTopicID
}

// copiesOf returns the copies whose receipts were claimed, without duplicates.
func copiesOf(claims []stamp.Claim) (all []*stamp.Copy) {
	for _, one := range claims {
		if one.Copy != nil && !slices.Contains(all, one.Copy) {
			all = append(all, one.Copy)
		}
	}
	return all
}

// skipClaimed leaves out the records of batch i that have claimed a receipt, and returns a batch of the
// others. If no record remains, it gives the batch a success.
func (s *Step) skipClaimed(p *step.Request, i int, claims []stamp.Claim, digests []stamp.Record) (rest []byte, err error) {
	st, remaining := &p.Stamps[i], countNew(claims)
	s.conn.Lock()
	st.Claims = claims
	s.holdClaims(p, st)
	s.conn.Unlock()
	s.cfg.Stats.RecordsLeftOut.Add(uint64(len(claims) - remaining))
	if remaining == 0 { // step.Client.CountLocalResponse counts the batch later
		a := step.BareSuccess()
		a.BaseOffset = s.cfg.Receipts.Offset(claims, step.UnknownOffset)
		p.Batches[i].RespondLocally(a)
		return nil, nil
	}
	part := &s.view.Partitions[i]
	s.cfg.Stats.PartlyLeftOut.Add(1)
	s.cfg.Stats.Clients.Retried(s.client.Name())
	s.client.NoteStopped(stats.LeftOut, part.Topic, part.TopicID, part.Index, step.UnknownOffset)
	return s.shorten(p, i, claims, digests)
}

// shorten returns a batch of those records of batch i that are no retries.
func (s *Step) shorten(p *step.Request, i int, claims []stamp.Claim, digests []stamp.Record) (rest []byte, err error) {
	remaining := digests[:0]
	for at, c := range claims {
		if c.Copy == nil {
			remaining = append(remaining, digests[at])
		}
	}
	p.Stamps[i].Records, p.Batches[i].Shortened = remaining, true
	decoded, err := records.Decode(s.view.RecordsOf(i))
	if err != nil {
		return nil, err
	}
	return decoded.Subset(func(at int) bool { return claims[at].Copy == nil })
}

// countNew returns how many records are no retries.
func countNew(claims []stamp.Claim) (n int) {
	for _, c := range claims {
		if c.Copy == nil {
			n++
		}
	}
	return n
}
