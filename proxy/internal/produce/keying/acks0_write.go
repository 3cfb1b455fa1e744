package keying

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/acks0"
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/resolve"
)

// This file makes one attempt for a request with acks=0. Decide and recordKeyed do the same as for any request.
// But the request is sent with acks=all, and its answer goes to the core acks0 instead of the client.

const acks0Timeout = acks0.TimeoutMillis * time.Millisecond

// attemptAcks0 makes an attempt for the request in the view, whose batches have these states. It changes the request.
func (s *Step) attemptAcks0(p *step.Request, batches []*acks0Batch) error {
	p.AddBatches(s.view)
	s.acks0 = batches
	defer s.endAttempt(p)
	if err := s.conn.Connect(); err != nil {
		return err
	}
	if _, err := s.ask.ConfirmTopics(); err != nil {
		return err
	}
	if err := s.Decide(p); err != nil {
		return err
	}
	for i := range p.Batches {
		switch p.Batches[i].Disposition {
		case step.Untracked:
			batches[i].Next = acks0.Forward
		case step.Local:
			s.takeLocalAnswer(p, i)
		}
	}
	if !p.HasIDs() {
		return nil
	}
	return s.sendAcks0(p)
}

// endAttempt notes which records are done, and frees the slots of the batches that the broker has not answered.
func (s *Step) endAttempt(p *step.Request) {
	for _, b := range s.acks0 {
		if b.Next != acks0.Done && b.attempts.hasClaim() {
			b.done = b.attempts.done(s.cfg.Keys)
		}
	}
	s.acks0 = nil
	for i := range p.Stamps {
		if p.Batches[i].Disposition == step.Keyed {
			s.cfg.Keys.NoteFailed(p.Stamps[i].Keyed)
		}
		if p.Batches[i].Disposition != step.Settled {
			p.Stamps[i].ReleaseSlot()
		}
	}
}

// takeLocalAnswer handles the answer that Decide has given to batch i.
func (s *Step) takeLocalAnswer(p *step.Request, i int) {
	b, part, answer := s.acks0[i], &s.view.Partitions[i], &p.Batches[i].Response
	m := produceerr.OfCode(answer.ErrorCode)
	switch {
	case answer.ErrorCode == wire.None:
		b.Next = acks0.Done
		if p.Group == nil {
			s.client.CountLocalResponse(&p.Batches[i], part)
		}
	case p.Group != nil && (p.Group.Joined[i].Action != joinplan.Respond || m.AboutBatch()):
		b.Next = acks0.Forward
	case answer.Details == rejectedByRule:
		s.client.Log().Info("a rule has refused a batch with acks=0; closing the client's connection, as Kafka does", zap.String("topic", s.client.Topics.Name(part.Topic, part.TopicID)))
		b.Next = acks0.Done
		s.closeForRefusal(answer.ErrorCode)
	case m.AboutBatch() && m.Final():
		b.Next = acks0.Done
		s.brokerRefused(answer.ErrorCode)
	case m.Cause == produceerr.NotLeader && s.login.IsPassthrough() && !b.attempts.hasClaim() && counting{s}.topicOf(part) != "":
		s.LeaderChange.Moved(part) // without a claim, the error is about this partition, not about the slot of another
	case answer.ErrorCode != wire.RequestTimedOut:
		b.Next = acks0.GiveUp
	}
}

// sendAcks0 sends the batches of p that have slots, and handles the broker's answer.
func (s *Step) sendAcks0(p *step.Request) error {
	uplinks := s.client.Uplinks.Load()
	resp, err := s.ask.Send(s.requestWithAcks(p))
	p.Resent = s.client.Uplinks.Load() != uplinks
	if err != nil || p.Resent {
		s.noteBrokenConnection(p)
	}
	if err != nil {
		return err
	}
	answeredAt := time.Now()
	_ = s.KeepReplaced(p, nil, s.view) // it reports its own failure, and no client waits for a success
	ctx, cancel := context.WithTimeout(s.client.Ctx, acks0Timeout)
	defer cancel()
	for _, topic := range resp.(*kmsg.ProduceResponse).Topics {
		for n := range topic.Partitions {
			answer := &topic.Partitions[n]
			i := s.view.Find([]byte(topic.Topic), topic.TopicID, answer.Partition)
			if i >= 0 && p.Batches[i].Disposition == step.Keyed {
				s.takeBrokerAnswer(ctx, p, i, answer, answeredAt)
			}
		}
	}
	return nil
}

// requestWithAcks returns a request with acks=all for the batches of p that have slots, and counts them.
func (s *Step) requestWithAcks(p *step.Request) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = p.Version, -1, acks0.TimeoutMillis
	lastTopic := -1
	for i := range p.Batches {
		part := &s.view.Partitions[i]
		if p.Batches[i].Disposition != step.Keyed {
			continue
		}
		if part.TopicIndex != lastTopic {
			lastTopic = part.TopicIndex
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: string(part.Topic), TopicID: part.TopicID})
		}
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: part.Index, Records: s.view.RecordsOf(i)})
		if p.Group == nil {
			s.cfg.Stats.Stamped.Add(1)
		}
		s.cfg.Stats.RecordsProtected.Add(uint64(part.Batch.RecordCount))
	}
	s.cfg.Stats.AcksRaised.Add(1)
	return req
}

// noteBrokenConnection records that the batches of p may be stored. From now on, only a copy in the same slot is safe.
func (s *Step) noteBrokenConnection(p *step.Request) {
	for i, b := range s.acks0 {
		if p.Batches[i].Disposition != step.Keyed {
			continue
		}
		kb := p.Stamps[i].Keyed
		b.ConnectionBroke()
		b.attempts.note(kb.NewSlot, inDoubt)
		if hasRecordWithoutID(kb) {
			b.StopRetries()
		}
	}
}

// takeBrokerAnswer handles the broker's answer to batch i.
func (s *Step) takeBrokerAnswer(ctx context.Context, p *step.Request, i int, answer *kmsg.ProduceResponseTopicPartition, answeredAt time.Time) {
	b, kb, part := s.acks0[i], p.Stamps[i].Keyed, &s.view.Partitions[i]
	resent := p.Resent
	if produceerr.OfCode(answer.ErrorCode).Cause == produceerr.NotLeader {
		s.LeaderChange.Moved(part)
		if newer := s.followLeader(ctx, kb, answeredAt); newer != nil {
			answer, resent = newer, true
		}
	}
	m := meaningOf(answer.ErrorCode, answer.BaseOffset, resent)
	s.recordKeyed(p, i, m)
	if m.Outcome == produceerr.Unknown {
		b.attempts.note(kb.NewSlot, inDoubt)
	}
	if p.Group != nil && m.AboutBatch() { // perhaps only one of its parts is to blame
		b.Next = acks0.Forward
		p.Group.Joined[i].Code = answer.ErrorCode
		return
	}
	refused := b.Answered(meaningOf(answer.ErrorCode, step.UnknownOffset, false)) // b knows of earlier copies itself
	if refused {
		s.brokerRefused(answer.ErrorCode)
	}
	if !m.Taken && hasRecordWithoutID(kb) {
		b.StopRetries()
	}
	if m.Cause == produceerr.NotLeader && b.Next == acks0.GiveUp {
		s.LeaderChange.Stranded(part)
	}
}

// electionTime is for how long after a former leader's answer Oncegate looks for the next leader.
const electionTime = 500 * time.Millisecond

// followLeader sends a batch to its partition's new leader, exactly as it went to the former one, which may have
// stored it. The stamp makes that safe also for records without an id; a new attempt would store those again.
// followLeader returns the new leader's answer if that says that the slot is full, and nil otherwise.
func (s *Step) followLeader(ctx context.Context, kb *keyed.Batch, answeredAt time.Time) *kmsg.ProduceResponseTopicPartition {
	if s.login.IsPassthrough() { // it reaches no other broker
		return nil
	}
	res := resolve.Run(ctx, resolve.Job{
		Task:  resolver.Task{Goal: resolver.Write, Slot: produceerr.Mixed, Repeat: resolver.UntilLeader, Resent: true},
		Log:   s.ask.Log(kb.Topic, kb.Producer.Partition),
		Batch: s.view.RecordsOf(kb.Index),
		Until: answeredAt.Add(electionTime),
		Wrote: func(result kafkalog.Appended, m produceerr.Meaning, err error) {
			s.attemptsOn(kb.Index).noteWrite(kb.NewSlot, result, m, err)
		},
	})
	if res.Why != resolver.Full {
		return nil
	}
	return res.Appended.Partition()
}

func hasRecordWithoutID(kb *keyed.Batch) bool {
	return slices.ContainsFunc(kb.Records, func(r keys.Record) bool { return r.Key == keys.Key{} })
}

// brokerRefused handles a batch that the broker has refused, or would refuse.
func (s *Step) brokerRefused(code int16) {
	s.client.Log().Info("the broker refused a batch with acks=0; closing the client's connection, as Kafka does", zap.Int16("code", code))
	s.closeForRefusal(code)
}

// closeForRefusal ends the connection, as a broker does after it has refused a batch with acks=0. The client
// then asks for metadata again. Its waiting requests are handled first, or its next connection would overtake them.
func (s *Step) closeForRefusal(code int16) {
	s.cfg.Stats.Clients.Failed(s.client.Name(), code)
	s.conn.StopWhenCaughtUp()
}
