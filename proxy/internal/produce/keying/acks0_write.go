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

// This file makes one attempt for a request with acks=0. The Step decides on it, and records the response, as for
// any request. But the request is sent with acks=all, and the response goes to package acks0 instead of the client.

const acks0Timeout = acks0.TimeoutMillis * time.Millisecond

// attempt makes one attempt for the request in the view, and changes that request. batches holds the state of
// each of its batches.
func (w *acks0Writer) attempt(p *step.Request, batches []*acks0Batch) error {
	w.ask.NextRequest(false)
	p.AddBatches(w.view)
	w.current = batches
	defer w.endAttempt(p)
	if err := w.client.Conn.Connect(); err != nil {
		return err
	}
	if _, err := w.ask.ConfirmTopics(); err != nil {
		return err
	}
	if err := w.decider.Decide(p); err != nil {
		return err
	}
	for i := range p.Batches {
		switch p.Batches[i].Disposition {
		case step.Untracked:
			batches[i].Next = acks0.Forward
		case step.Keyed:
			w.report.noticeRule(&w.view.Partitions[i], acks0IsWeaker)
		case step.Local:
			w.report.noticeRule(&w.view.Partitions[i], acks0IsWeaker)
			w.handleLocalResponse(p, i)
		}
	}
	if !p.HasIDs() {
		return nil
	}
	return w.send(p)
}

// endAttempt notes which records are done, and frees the slots of the batches that the broker has not answered.
func (w *acks0Writer) endAttempt(p *step.Request) {
	for _, b := range w.current {
		if b.Next != acks0.Done && b.attempts.hasClaim() {
			b.done = b.attempts.done(w.cfg.Keys)
		}
	}
	w.current = nil
	for i := range p.Stamps {
		if p.Batches[i].Disposition == step.Keyed {
			w.cfg.Keys.NoteFailed(p.Stamps[i].Keyed)
		}
		if p.Batches[i].Disposition != step.Settled {
			p.Stamps[i].ReleaseSlot()
		}
	}
}

// handleLocalResponse handles the response that Decide has given to batch i.
func (w *acks0Writer) handleLocalResponse(p *step.Request, i int) {
	b := w.current[i]
	part := &w.view.Partitions[i]
	resp := &p.Batches[i].Response
	m := produceerr.OfCode(resp.ErrorCode)
	switch {
	case resp.ErrorCode == wire.None:
		b.Next = acks0.Done
		if p.Group == nil {
			w.client.CountLocalResponse(&p.Batches[i], part)
		}
	case p.Group != nil && (p.Group.Joined[i].Action != joinplan.Respond || m.AboutBatch()):
		b.Next = acks0.Forward
	case resp.Details == rejectedByRule:
		w.client.Log().Info("a rule has refused a batch with acks=0; closing the client's connection, as Kafka does", zap.String("topic", w.client.Topics.Name(part.Topic, part.TopicID)))
		b.Next = acks0.Done
		w.client.NoticeUnheardLoss(w.client.Topics.Name(part.Topic, part.TopicID))
		w.closeForRefusal(resp.ErrorCode)
	case m.AboutBatch() && m.Final():
		b.Next = acks0.Done
		w.brokerRefused(resp.ErrorCode)
	case m.Cause == produceerr.NotLeader && w.login.IsPassthrough() && !b.attempts.hasClaim() && w.report.topicOf(part) != "":
		w.leaderChange.NoteMoved(part) // without a claim, the error is about this partition, not about the slot of another
	case m.Cause == produceerr.NotLeader && !w.login.IsPassthrough() && b.attempts.hasClaim():
	// A separate write may have filled its slot. The next attempt looks for the leader, and finds out.
	case resp.ErrorCode != wire.RequestTimedOut:
		b.Next = acks0.GiveUp
	}
}

// send sends the batches of p that have slots, and handles the broker's response.
func (w *acks0Writer) send(p *step.Request) error {
	uplinks := w.client.Uplinks.Load()
	response, err := w.ask.Send(w.requestWithAcks(p))
	p.Resent = w.client.Uplinks.Load() != uplinks
	if err != nil || p.Resent {
		w.noteBrokenConnection(p)
	}
	if err != nil {
		return err
	}
	respondedAt := time.Now()
	_ = w.decider.WriteRivalLetters(p, nil, w.view) // a failure is reported there, and no client waits for a success
	ctx, cancel := context.WithTimeout(w.client.Ctx, acks0Timeout)
	defer cancel()
	for _, topic := range response.(*kmsg.ProduceResponse).Topics {
		for n := range topic.Partitions {
			resp := &topic.Partitions[n]
			i := w.view.Find([]byte(topic.Topic), topic.TopicID, resp.Partition)
			if i >= 0 && p.Batches[i].Disposition == step.Keyed {
				w.handleBrokerResponse(ctx, p, i, resp, respondedAt)
			}
		}
	}
	return nil
}

// requestWithAcks returns a request with acks=all for the batches of p that have slots, and counts them.
func (w *acks0Writer) requestWithAcks(p *step.Request) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = p.Version, -1, acks0.TimeoutMillis
	lastTopic := -1
	for i := range p.Batches {
		part := &w.view.Partitions[i]
		if p.Batches[i].Disposition != step.Keyed {
			continue
		}
		if part.TopicIndex != lastTopic {
			lastTopic = part.TopicIndex
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: string(part.Topic), TopicID: part.TopicID})
		}
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: part.Index, Records: w.view.RecordsOf(i)})
		if p.Group == nil {
			w.cfg.Stats.Stamped.Add(1)
		}
		w.cfg.Stats.RecordsProtected.Add(uint64(part.Batch.RecordCount))
	}
	w.cfg.Stats.AcksRaised.Add(1)
	return req
}

// noteBrokenConnection records that the batches of p may be stored. From now on, only a copy in the same slot is safe.
func (w *acks0Writer) noteBrokenConnection(p *step.Request) {
	for i, b := range w.current {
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

// handleBrokerResponse handles the broker's response to batch i.
func (w *acks0Writer) handleBrokerResponse(ctx context.Context, p *step.Request, i int, resp *kmsg.ProduceResponseTopicPartition, respondedAt time.Time) {
	b := w.current[i]
	kb := p.Stamps[i].Keyed
	part := &w.view.Partitions[i]
	resent := p.Resent
	if produceerr.OfCode(resp.ErrorCode).Cause == produceerr.NotLeader {
		w.leaderChange.NoteMoved(part)
		fromNewLeader := w.sendToNewLeader(ctx, kb, respondedAt)
		if fromNewLeader != nil {
			resp = fromNewLeader
			resent = true
		}
	}
	m := meaningOf(resp.ErrorCode, resp.BaseOffset, resent)
	w.decider.recordResponse(p, i, m)
	if m.Outcome == produceerr.Unknown {
		b.attempts.note(kb.NewSlot, inDoubt)
	}
	if p.Group != nil && m.AboutBatch() { // perhaps only one part of the joined batch has caused the error
		b.Next = acks0.Forward
		p.Group.Joined[i].Code = resp.ErrorCode
		return
	}
	refused := b.Answered(meaningOf(resp.ErrorCode, step.UnknownOffset, false)) // b itself remembers whether the batch was resent
	if refused {
		w.brokerRefused(resp.ErrorCode)
	}
	if !m.Taken && hasRecordWithoutID(kb) {
		b.StopRetries()
	}
	if m.Cause == produceerr.NotLeader && b.Next == acks0.GiveUp {
		w.leaderChange.NoteLeaderUnreachable(part)
	}
}

// electionTime is how long Oncegate looks for the next leader after the former leader's response.
const electionTime = 500 * time.Millisecond

// sendToNewLeader sends a batch to its partition's new leader, exactly as it went to the former leader, which may have
// stored it. The stamp makes that safe even for records without an id; a new attempt would store those again.
// sendToNewLeader returns the new leader's response if it shows that the slot is full, and nil otherwise.
func (w *acks0Writer) sendToNewLeader(ctx context.Context, kb *keyed.Batch, respondedAt time.Time) *kmsg.ProduceResponseTopicPartition {
	if w.login.IsPassthrough() { // the client's login reaches no other broker
		return nil
	}
	res := resolve.Run(ctx, resolve.Job{
		Task:  resolver.Task{Goal: resolver.Write, Slot: produceerr.Mixed, Repeat: resolver.UntilLeader, Resent: true},
		Log:   w.ask.Log(kb.Topic, kb.Producer.Partition),
		Batch: w.view.RecordsOf(kb.Index),
		Until: respondedAt.Add(electionTime),
		Wrote: func(result kafkalog.Appended, m produceerr.Meaning, err error) {
			w.attemptsOn(kb.Index).noteWrite(kb.NewSlot, result, m, err)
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
func (w *acks0Writer) brokerRefused(code int16) {
	w.client.Log().Info("the broker refused a batch with acks=0; closing the client's connection, as Kafka does", zap.Int16("code", code))
	w.closeForRefusal(code)
}

// closeForRefusal ends the connection, as a broker does after it has refused a batch with acks=0. The client
// then asks for metadata again. The waiting requests are handled first. Otherwise the client's next connection would
// overtake them.
func (w *acks0Writer) closeForRefusal(code int16) {
	w.cfg.Stats.Clients.Failed(w.client.Name(), code)
	w.client.Conn.StopWhenCaughtUp()
}
