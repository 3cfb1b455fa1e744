package keying

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/grouping"
	"github.com/oncegate/oncegate/internal/meaning"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/attempts"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// A client with acks=0 gets no answer, and never sends a batch again. But a key counts as stored only
// on the broker's word. So Oncegate writes the batches with keys in a request of its own, with acks=all,
// and does what a client would do after an error. The client's next request waits meanwhile. If that
// fails, the batch goes to the broker as it came: a duplicate is better than a loss.

var keysNotInTime = notices.Notice{
	What:   "messages with acks=0 are stored without a look at their keys while the keys or Kafka's replicas are not available, since their client would not send them again",
	Remedy: "set acks=all in the client",
}

const (
	unheardAttempts = 5
	// unheardTimeout is the time that the followers get, in milliseconds. The client has not asked
	// to wait for them.
	unheardTimeout = 5000
	// After a trouble that has taken time, or a producer id, a partition's keys are not used for
	// pauseFactor times as long, within these limits.
	pauseFactor   = 4
	shortestPause = time.Second
	longestPause  = 30 * time.Second
)

// unheard is one batch of a request with acks=0.
type unheard struct {
	next     unheardStep
	appended bool   // the leader has it, or it was on a connection that broke. That is all that acks=0 gets
	lags     bool   // the partition has too few replicas, or slow ones
	stored   []bool // see attempts.Attempts.Done
	attempts attempts.Attempts
}

// attemptsOn returns the attempts on batch i of the current request.
func attemptsOn(s *Step, i int) *attempts.Attempts {
	if s.unheardOf == nil {
		return nil
	}
	return &s.unheardOf(i).attempts
}

// unheardStep is what is yet to be done with such a batch.
type unheardStep uint8

const (
	stepWrite  unheardStep = iota // store it by its keys
	stepNone                      // it is stored, or refused
	stepPass                      // forward it, since it has no keys to use
	stepGiveUp                    // forward it, though it has
)

// NoticePassed says why the rules are not applied to a request with acks=0 that passes as it came.
func (s *Step) NoticePassed(tooLarge bool) {
	if s.cfg.Keys == nil {
		return
	}
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if rule := s.keyRule(part.Topic, part.TopicID); rule != nil && tooLarge {
			s.skipKeys(part, keysUnreadable)
		} else {
			s.noticeUnheard(part, rule)
		}
	}
}

// noticeUnheard says why a rule is not applied to a batch with acks=0.
func (s *Step) noticeUnheard(part *wire.ProducePartition, rule *keyed.Rule) {
	if rule != nil && rule.Observe {
		s.skipKeys(part, keysUnanswered)
	}
}

// unheardRequest is a request with acks=0, and the state of its batches.
type unheardRequest struct {
	frame []byte
	asked wire.Produce
	all   []unheard
}

// only returns a copy of the request with some batches, and makes v its view. It returns nil if there are none.
func (r *unheardRequest) only(v *step.View, steps ...unheardStep) (some []byte, indexes []int, err error) {
	keep := func(i int) bool { return slices.Contains(steps, r.all[i].next) }
	for i := range r.all {
		if keep(i) {
			indexes = append(indexes, i)
		}
	}
	if indexes == nil {
		return nil, nil, nil
	}
	some = r.asked.AppendSplit(make([]byte, frame.LengthPrefix, len(r.frame)), r.frame[frame.LengthPrefix:], keep)
	frame.SetLength(some)
	return some, indexes, v.Read(some)
}

// StoreUnheard stores the batches of a request with acks=0 by their keys. It returns a request of the
// others, nil if there are none. That has to be forwarded, and the view is of it.
func (s *Step) StoreUnheard(request []byte) (rest []byte, err error) {
	r, err := s.attemptUnheard(request, nil)
	if err != nil {
		return nil, err
	}
	return r.rest(s)
}

// rest returns a request of what is left to be forwarded, nil if nothing is.
func (r *unheardRequest) rest(s *Step) ([]byte, error) {
	rest, indexes, err := r.only(s.view, stepPass, stepGiveUp)
	if rest == nil || err != nil {
		return nil, err
	}
	rest = attempts.WithoutDone(s.view, rest, func(i int) []bool { return r.all[indexes[i]].stored })
	for n := range s.view.Partitions {
		part := &s.view.Partitions[n]
		if rule := s.keyRule(part.Topic, part.TopicID); r.all[indexes[n]].next == stepGiveUp && rule.Enforced() {
			s.cfg.Stats.KeysUnchecked.Add(uint64(max(0, part.Batch.RecordCount)))
			s.noticeRule(part, keysNotInTime)
		} else if !rule.Enforced() {
			s.noticeUnheard(part, rule)
		}
	}
	return rest, nil
}

// attemptUnheard tries to store each batch of a request by its keys, until that is done or given up. group is nil
// unless the request stands for several.
func (s *Step) attemptUnheard(request []byte, group *step.Group) (r unheardRequest, err error) {
	if err := r.asked.Peek(request[frame.LengthPrefix:]); err != nil {
		return r, err
	}
	r.frame, r.all = request, make([]unheard, len(r.asked.Partitions))
	k, began := s.cfg.Keys, time.Now()
	partitionOf := func(i int) keyed.Partition {
		part := &r.asked.Partitions[i]
		return keyed.Partition{Topic: string(part.Topic), TopicID: part.TopicID, Index: part.Index}
	}
	late := s.cfg.Draining.Load() && k.IsLate(began)
	for i := range r.all {
		if late || k.IsPaused(partitionOf(i), began) {
			r.all[i].next = stepGiveUp
		}
	}
	for attempt := 1; ; attempt++ {
		for i := range r.all {
			// A client's own login can't follow a leader. Forwarded, the batch would only make the former
			// one end the connection, and the backlog of other partitions would be lost, too.
			if part := &r.asked.Partitions[i]; r.all[i].next == stepWrite && s.login.IsOwn() && s.Handover.HasMoved(part) {
				r.all[i].next = stepNone
				s.Handover.Stranded(part)
			}
		}
		some, indexes, err := r.only(s.view, stepWrite)
		if some == nil {
			return r, nil
		}
		p := &step.Request{Version: s.view.Header.Version, Since: s.cfg.Clock.Now(), WithoutAcks: true, Frame: some, Sent: some, Group: group.Some(indexes)}
		if err == nil {
			err = s.tryUnheard(p, func(i int) *unheard { return &r.all[indexes[i]] })
		}
		if err != nil && s.client.Ctx.Err() != nil {
			return r, err
		}
		took := time.Since(began)
		for _, i := range indexes {
			u := &r.all[i]
			if u.next == stepWrite && (attempt == unheardAttempts || took > unheardTimeout*time.Millisecond) {
				u.next = stepGiveUp
			}
			if u.next == stepGiveUp && (u.lags || took > shortestPause) {
				k.Pause(partitionOf(i), time.Now().Add(min(max(shortestPause, pauseFactor*took), longestPause)))
			}
			if u.next == stepGiveUp && (u.appended || u.stored != nil && !slices.Contains(u.stored, false)) {
				u.next = stepNone
			}
		}
	}
}

// tryUnheard makes one attempt to store the batches of the current request by their keys. It changes
// the request. of returns the state of a batch.
func (s *Step) tryUnheard(p *step.Request, of func(i int) *unheard) error {
	p.AddBatches(s.view)
	s.unheardOf = of
	defer s.endAttempt(p)
	err := s.conn.Connect()
	if err == nil {
		_, err = s.ask.ConfirmTopics()
	}
	if err == nil {
		err = s.Decide(p)
	}
	if err != nil {
		return err
	}
	for i := range p.Batches {
		b, u := &p.Batches[i], of(i)
		switch m := meaning.OfCode(b.Answer.ErrorCode); {
		case b.Fate == step.Untracked:
			u.next = stepPass
		case b.Fate != step.Local:
		case b.Answer.ErrorCode == wire.None:
			if u.next = stepNone; p.Group == nil {
				s.client.CountOwn(b, &s.view.Partitions[i])
			}
		case p.Group != nil && (p.Group.Joined[i].Then != grouping.Answer || m.AboutBatch()):
			u.next = stepPass
		case b.Answer.Details == rejectedUnheard:
			s.client.Log().Info("a rule has refused a batch with acks=0; closing the client's connection, as Kafka does", zap.String("topic", s.client.Topics.Name(s.view.Partitions[i].Topic, s.view.Partitions[i].TopicID)))
			s.closeUnheard(u, b.Answer.ErrorCode)
		case m.AboutBatch() && m.Final():
			s.refuseUnheard(u, b.Answer.ErrorCode)
		case m.Cause == meaning.NotLeader && s.login.IsOwn() && !u.attempts.HasVerdict() && counting{s}.topicOf(&s.view.Partitions[i]) != "":
			s.Handover.Moved(&s.view.Partitions[i]) // the broker has said so of this partition, not of another one's slot
		case b.Answer.ErrorCode != wire.RequestTimedOut:
			u.next = stepGiveUp
		}
	}
	if !p.HasKeys() {
		return nil
	}
	return s.writeUnheard(p, of)
}

// endAttempt notes which records are done, and frees the lanes of the batches that got no answer from the broker.
func (s *Step) endAttempt(p *step.Request) {
	for i := range p.Batches {
		if u := s.unheardOf(i); u.next != stepNone && u.attempts.HasVerdict() {
			u.stored = u.attempts.Done(s.cfg.Keys)
		}
	}
	s.unheardOf = nil
	for i := range p.Stamps {
		if p.Batches[i].Fate == step.Keyed {
			s.fail(p.Stamps[i].Keyed)
		}
		if p.Batches[i].Fate != step.Settled {
			p.Stamps[i].Leave()
		}
	}
}

// writeUnheard sends the batches of p that have slots, and waits for the broker's answer.
func (s *Step) writeUnheard(p *step.Request, of func(i int) *unheard) error {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = p.Version, -1, unheardTimeout
	last := -1
	for i := range p.Batches {
		part := &s.view.Partitions[i]
		if p.Batches[i].Fate != step.Keyed {
			continue
		}
		if part.TopicIndex != last {
			last, req.Topics = part.TopicIndex, append(req.Topics, kmsg.ProduceRequestTopic{Topic: string(part.Topic), TopicID: part.TopicID})
		}
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: part.Index, Records: s.view.RecordsOf(i)})
		if p.Group == nil {
			s.cfg.Stats.Stamped.Add(1)
		}
		s.cfg.Stats.RecordsProtected.Add(uint64(part.Batch.RecordCount))
	}
	s.cfg.Stats.AcksRaised.Add(1)
	uplink := s.client.Uplinks.Load()
	resp, err := s.ask.Send(req)
	p.Resent = s.client.Uplinks.Load() != uplink
	for i := range p.Batches {
		if p.Batches[i].Fate == step.Keyed && (err != nil || p.Resent) {
			of(i).appended = true // from now on, only a copy in the same slot is safe
			of(i).attempts.Note(p.Stamps[i].Keyed.Mine, attempts.InDoubt)
			of(i).endIfKeyless(p.Stamps[i].Keyed)
		}
	}
	if err != nil {
		return err
	}
	answered := time.Now()
	_ = s.KeepReplaced(p, nil, s.view) // it reports its failure, and no client waits for a success
	ctx, cancel := context.WithTimeout(s.client.Ctx, unheardTimeout*time.Millisecond)
	defer cancel()
	for _, topic := range resp.(*kmsg.ProduceResponse).Topics {
		for _, told := range topic.Partitions {
			i := s.view.Find([]byte(topic.Topic), topic.TopicID, told.Partition)
			if i < 0 || p.Batches[i].Fate != step.Keyed {
				continue
			}
			kb, part, resent := p.Stamps[i].Keyed, &s.view.Partitions[i], p.Resent
			if meaning.OfCode(told.ErrorCode).Cause == meaning.NotLeader {
				if s.Handover.Moved(part); !s.login.IsOwn() {
					if next := s.followLeader(ctx, kb, answered); next != nil {
						told.ErrorCode, told.BaseOffset, resent = next.ErrorCode, next.BaseOffset, true
					}
				}
			}
			m := meaningOf(told.ErrorCode, told.BaseOffset, resent)
			if s.recordKeyed(p, i, m); m.Outcome == meaning.Unknown {
				of(i).attempts.Note(kb.Mine, attempts.InDoubt)
			}
			if p.Group != nil && m.AboutBatch() { // its parts go alone, and only one may be to blame
				of(i).next, p.Group.Joined[i].Code = stepPass, told.ErrorCode
				continue
			}
			s.decideUnheard(of(i), told.ErrorCode)
			if !m.Taken {
				of(i).endIfKeyless(kb)
			}
			if m.Cause == meaning.NotLeader && of(i).next == stepGiveUp {
				s.Handover.Stranded(part)
			}
		}
	}
	return nil
}

// endIfKeyless is called after an attempt that may have stored the batch. It ends the attempts if a
// record has no key, since the next one would store that record again.
func (u *unheard) endIfKeyless(kb *keyed.Batch) {
	if u.next == stepWrite && slices.ContainsFunc(kb.Records, func(r keys.Record) bool { return r.Key == keys.Key{} }) {
		u.next, u.appended = stepGiveUp, true
	}
}

// decideUnheard decides what follows from the broker's answer to a batch.
func (s *Step) decideUnheard(u *unheard, code int16) {
	switch m := meaningOf(code, step.UnknownOffset, false); { // u knows of earlier copies
	case m.Outcome == meaning.Stored:
		u.next = stepNone
	case m.Taken: // the next attempt reads what the slot holds
	case m.Cause == meaning.NotLeader: // the next attempt looks for the new leader
	case m.Cause == meaning.SlowReplicas:
		u.appended, u.lags = true, true
	case m.Cause == meaning.LostReplicas:
		u.next, u.appended, u.lags = stepGiveUp, true, true
	case m.AboutBatch():
		s.refuseUnheard(u, code)
	case m.Outcome == meaning.Refused: // the error may be about the acks or the stamp, which the client has not asked for
		u.next, u.lags = stepGiveUp, true
	}
}

// refuseUnheard handles a batch that the broker has refused, or would refuse.
func (s *Step) refuseUnheard(u *unheard, code int16) {
	s.client.Log().Info("the broker refused a batch with acks=0; closing the client's connection, as Kafka does", zap.Int16("code", code))
	s.closeUnheard(u, code)
}

// closeUnheard ends the connection of a client whose batch is refused, as a broker does. Then the
// client asks for metadata again. The requests that wait are handled first, or its next
// connection would overtake them.
func (s *Step) closeUnheard(u *unheard, code int16) {
	u.next = stepNone
	s.cfg.Stats.Clients.Failed(s.client.Name(), code)
	s.conn.StopWhenCaughtUp()
}
