package keying

import (
	"context"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/deadletter"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// A rival is a batch that writes into another batch's slot, because it has some of the same ids. The rival may reach
// the broker first. The broker then acknowledges the owner's batch, too, without comparing the two. So with
// dead-letter=, the owner looks for rivals after its acknowledgement. It writes dead letters for the records that
// rivals may have replaced.

// wasFullBeforeClaim reports whether the broker's response shows that a batch's slot was filled before it was
// claimed. That can happen when a client's producer id is reused. Its first slot is used without asking the broker,
// and the rivals in an earlier process are not known.
func wasFullBeforeClaim(kb *keyed.Batch, r *wire.ProduceResponse, v *step.View) bool {
	slot := kb.Verdict.Claim.Slot
	if r == nil || !kb.ReusesProducerID || slot.First != 0 {
		return false
	}
	for j := range r.Partitions {
		if resp := &r.Partitions[j]; v.IndexOf(resp, j) == kb.Index {
			return resp.ErrorCode == wire.None && resp.BaseOffset < slot.From
		}
	}
	return false
}

// mayHaveRivalsOrder reports whether an acknowledged slot may hold a rival's batch, with the same ids in another order.
// The records' offsets are then unknown. With ids in memory, the core knows that itself.
//
// Asking the shared store takes a round trip, so that is done only if the broker had the slot before. Kafka shows that by
// a log append time in its response, unless the topic has such times anyway.
func (s *Step) mayHaveRivalsOrder(kb *keyed.Batch, logAppendTime int64) bool {
	v := &kb.Verdict
	if logAppendTime < 0 || !s.store.IsShared() || len(v.Write) < 2 || len(v.Write) > len(v.Claim.Records()) {
		return false
	}
	var clock topics.Clock
	s.client.Topics.WithLog(topics.Partition{Topic: kb.Producer.Topic, Index: kb.Producer.Partition}, func(l *topics.Log) { clock = l.Clock })
	if clock == topics.LogAppendTime {
		return false
	}
	hasRival := s.store.Rivals(s.client.Ctx, []*keyed.Batch{kb}, true)[0]
	return hasRival(kb.Records[v.Write[0]].Key)
}

// WriteRivalLetters writes dead letters for the records in p that rivals may have replaced. It must be called after the
// broker has answered p, and before the response r is used. r may be nil for acks=0. WriteRivalLetters may read p
// into v. After an error, the client must get no acknowledgement.
func (s *Step) WriteRivalLetters(p *step.Request, r *wire.ProduceResponse, v *step.View) error {
	var owners []*keyed.Batch
	for i := range p.Stamps {
		kb := p.Stamps[i].Keyed
		if p.Batches[i].Disposition == step.Keyed && deadLetterOf(kb) != "" && s.store.OwnsSlot(kb) && len(kb.Verdict.Claim.Records()) > 0 {
			owners = append(owners, kb)
		}
	}
	if owners == nil {
		return nil
	}
	if err := v.ReadOnce(p.Frame); err != nil {
		return err
	}
	until := time.Now().Add(s.lettersTimeout(p))
	deliveries := make([]*deadletter.Delivery, len(owners))
	for n, hasRival := range s.store.Rivals(s.client.Ctx, owners, p.Resent) {
		kb := owners[n]
		wasFull := wasFullBeforeClaim(kb, r, v)
		var due []keys.Repeat
		for rank, i := range kb.Verdict.Write { // p has only these records
			if (wasFull || hasRival(kb.Records[i].Key)) && !kb.LacksID(i) {
				due = append(due, keys.Repeat{Index: rank, Original: keys.Place{Partition: kb.Producer.Partition, Offset: step.UnknownOffset}})
			}
		}
		if due == nil {
			continue
		}
		s.conn.FlushResponses()
		ctx, cancel := context.WithDeadline(s.client.Ctx, until)
		deliveries[n] = s.cfg.DeadLetters.Post(ctx, deadLetterOf(kb), lettersOf(kb, v.RecordsOf(kb.Index), due))
		cancel()
	}
	for n, d := range deliveries {
		if d == nil {
			continue
		}
		if err := s.awaitDelivery(owners[n], d, until); err != nil {
			return err
		}
	}
	return nil
}
