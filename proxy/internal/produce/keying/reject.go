package keying

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/resolve"
)

// A rule may refuse records. Oncegate then answers as a broker does for a record that it won't take:
// nothing of the batch is stored, and its sequences are not used up. So each client goes on as it would
// with Kafka.

// gate decides whether one batch is refused.
type gate struct {
	s       *Step
	p       *step.Request
	checked []keys.Slot // see checkRivals
}

// rejectMissing refuses a batch if one of its records has no id, and reports whether it did. A delete
// always passes.
func (g *gate) rejectMissing(kb *keyed.Batch, lacking []records.Lacking) bool {
	lacking = slices.DeleteFunc(slices.Clone(lacking), func(l records.Lacking) bool { return l.Tombstone })
	if len(lacking) == 0 {
		return false
	}
	g.s.countRejected(&g.s.view.Partitions[kb.Index], kb.Rule, 0, len(lacking))
	g.reject(kb, len(lacking), func(n int) (int, string) {
		return lacking[n].Record, "it has no id (missing=reject): " + lacking[n].Lack.String()
	})
	return true
}

// rejectConflicts refuses a batch for the records that its verdict names.
func (g *gate) rejectConflicts(kb *keyed.Batch) {
	s, all := g.s, kb.Verdict.Refusal.Records
	s.store.Release(s.client.Ctx, kb)
	g.p.Stamps[kb.Index].ReleaseSlot()
	s.countRejected(&s.view.Partitions[kb.Index], kb.Rule, len(all), 0)
	g.reject(kb, len(all), func(n int) (int, string) {
		return all[n], "its id is known with another record key or value (conflict=reject)"
	})
}

// maxExplained is how many records of a batch get a message. Otherwise a small request could get a
// huge answer.
const maxExplained = 100

// rejectedByRule marks the answer for a batch with acks=0 that a rule has refused.
var rejectedByRule = new(wire.Details)

// reject answers a batch with INVALID_RECORD for count records. reason returns the index of each, and
// why. Versions before 8 have room only for the code.
func (g *gate) reject(kb *keyed.Batch, count int, reason func(n int) (index int, why string)) {
	s, p := g.s, g.p
	first, why := reason(0)
	if s.cfg.rejected.ForName(kb.Topic) {
		s.client.Log().Warn("a rule refuses records; their whole batch gets INVALID_RECORD", zap.String("topic", kb.Topic), zap.Int("records", count), zap.String("why", why))
	}
	a := step.Failure(wire.InvalidRecord)
	if a.Details = rejectedByRule; !p.Acks0 {
		told := kmsg.NewProduceResponseTopicPartition()
		told.ErrorMessage = kmsg.StringPtr(fmt.Sprintf("Oncegate has rejected %d of the batch's records, and stored none. Record %d: %s", count, first, why))
		told.ErrorRecords = make([]kmsg.ProduceResponseTopicPartitionErrorRecord, count)
		for n := range told.ErrorRecords {
			index, why := reason(n)
			if told.ErrorRecords[n].RelativeOffset = int32(index); n < maxExplained {
				told.ErrorRecords[n].ErrorMessage = kmsg.StringPtr("Oncegate has rejected this record: " + why)
			}
		}
		a.Details = &wire.Details{Partition: &told}
	}
	p.Batches[kb.Index].RespondLocally(a)
}

// checkRivals looks at the slots of the pending keys with which a batch conflicts. A slot may be closed,
// or hold other records. It reports whether it has learnt something, so that the batch must be submitted
// again. It looks at each slot once.
func (g *gate) checkRivals(kb *keyed.Batch, deadline time.Time) (again bool, err error) {
	s := g.s
	ctx, cancel := context.WithDeadline(s.client.Ctx, deadline)
	defer cancel()
	defer func() { kb.Verdict.Claim = nil }()
	for _, c := range kb.Verdict.Refusal.Pending {
		if slices.Contains(g.checked, c.Slot) || slices.Contains(kb.UnusedSlots, c.Slot) {
			continue
		}
		g.checked, kb.Verdict.Claim = append(g.checked, c.Slot), c
		s.conn.Flush()
		if again, err = g.checkRival(ctx, kb); again || err != nil {
			kb.LookedUp = !s.store.IsShared() || kb.HasPendingWork() || kb.Table.Refuses(kb.Records) != nil
			return again, err
		}
	}
	return false, nil
}

// checkRival looks at the slot of the verdict's claim, and reports whether that is settled now.
func (g *gate) checkRival(ctx context.Context, kb *keyed.Batch) (settled bool, err error) {
	closed, err := g.s.store.CloseSlot(ctx, kb)
	if err != nil {
		return false, err
	}
	goal := resolver.ReadOpen
	if closed {
		goal = resolver.ReadClosed
	}
	res := resolve.Run(ctx, g.s.jobFor(kb, kb.Verdict.Claim.Slot, goal))
	if res.Outcome == resolver.Unknown && !closed { // the other content may still be stored, also if the log can't be read
		return false, nil
	}
	return true, g.s.noteSlot(ctx, kb, &res)
}
