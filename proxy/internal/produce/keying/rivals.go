package keying

import (
	"context"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/deadletter"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// A rival is a batch that writes into the slot of another one, since it has some of the same ids. It may get there
// first. The broker then acknowledges the owner's batch, too, without comparing them. So with dead-letter=, the owner
// looks for rivals after its success, and writes the letters of the records that they may have replaced.

// wasFull reports whether the broker's answer shows that a batch's slot was filled before it was claimed. A producer's
// first slot is borrowed without a question, and the rivals of an earlier process are not known.
func wasFull(kb *keyed.Batch, r *wire.ProduceResponse, v *step.View) bool {
	slot := kb.Verdict.Claim.Slot
	if r == nil || !kb.ReusesClientID || slot.First != 0 {
		return false
	}
	for j := range r.Partitions {
		if told := &r.Partitions[j]; v.IndexOf(told, j) == kb.Index {
			return told.ErrorCode == wire.None && told.BaseOffset < slot.From
		}
	}
	return false
}

// KeepReplaced writes the dead letters of the records in p that rivals may have replaced. It must be called
// after the broker has answered p, and before that answer is used. r is the answer; it may be nil for acks=0. v may
// become the view of p. After an error, the client must get no success.
func (s *Step) KeepReplaced(p *step.Request, r *wire.ProduceResponse, v *step.View) error {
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
	until := time.Now().Add(s.patience(p))
	deliveries := make([]*deadletter.Delivery, len(owners))
	for n, rivalled := range s.store.Rivals(s.client.Ctx, owners, p.Resent) {
		kb := owners[n]
		wasFull := wasFull(kb, r, v)
		var due []keys.Repeat
		for rank, i := range kb.Verdict.Write { // p has only these
			if (wasFull || rivalled(kb.Records[i].Key)) && !kb.LacksID(i) {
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
