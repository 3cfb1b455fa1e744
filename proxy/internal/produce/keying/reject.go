package keying

import (
	"context"
	"errors"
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
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/resolve"
)

// A rule may reject records. Oncegate then answers as a broker does for an invalid record: nothing of the batch is
// stored, and its sequence numbers are not used up. So each client reacts as it would with Kafka alone.

// rejectMissing rejects a batch if one of its records has no id, and reports whether it did. A tombstone needs no
// id.
func (s *Step) rejectMissing(p *step.Request, kb *keyed.Batch, lacking []records.Lacking) bool {
	lacking = slices.DeleteFunc(slices.Clone(lacking), func(l records.Lacking) bool { return l.Tombstone })
	if len(lacking) == 0 {
		return false
	}
	s.report.countRejected(&s.view.Partitions[kb.Index], kb.Rule, 0, len(lacking))
	s.reject(p, kb, len(lacking), func(n int) (int, string) {
		return lacking[n].Record, "it has no id (missing=reject): " + lacking[n].Lack.String()
	})
	return true
}

// rejectConflicts rejects a batch because of the conflicts that its verdict lists.
func (s *Step) rejectConflicts(p *step.Request, kb *keyed.Batch) {
	conflicts := kb.Verdict.Refusal.Records
	s.store.Release(s.client.Ctx, kb)
	p.Stamps[kb.Index].ReleaseSlot()
	s.report.countRejected(&s.view.Partitions[kb.Index], kb.Rule, len(conflicts), 0)
	s.reject(p, kb, len(conflicts), func(n int) (int, string) {
		return conflicts[n], "its id is known with another record key or value (conflict=reject)"
	})
}

var unreadableRejected = notices.Notice{
	What:   "a batch is refused because it is too large to read or damaged, so its rule's reject option can't be applied",
	Remedy: batchUnreadable.Remedy,
}

// rejectUnreadable rejects a batch whose records can't be checked.
func (s *Step) rejectUnreadable(p *step.Request, kb *keyed.Batch, cause error) {
	s.report.noticeRule(&s.view.Partitions[kb.Index], unreadableRejected)
	resp := step.Failure(codeForUnreadable(cause))
	if p.Acks0 {
		resp.Details = rejectedByRule
	}
	p.Batches[kb.Index].RespondLocally(resp)
}

// codeForUnreadable returns the final error for records that can't be read.
func codeForUnreadable(cause error) int16 {
	if errors.Is(cause, records.ErrTooLarge) {
		return wire.MessageTooLarge // some clients then split the batch
	}
	return wire.InvalidRecord
}

// maxExplained is how many records of a batch get an error message. Without a limit, a small request could get a
// huge response.
const maxExplained = 100

// rejectedByRule marks the response to a batch with acks=0 that a rule has rejected.
var rejectedByRule = new(wire.Details)

// reject answers a batch with INVALID_RECORD for count records. reason returns the index of each record, and why it
// is rejected. Produce versions before 8 have room only for the error code.
func (s *Step) reject(p *step.Request, kb *keyed.Batch, count int, reason func(n int) (index int, why string)) {
	first, why := reason(0)
	isFirst := s.cfg.loggedRejected.ForName(kb.Topic)
	if isFirst {
		s.client.Log().Warn("a rule refuses messages; their whole batch gets INVALID_RECORD", zap.String("topic", kb.Topic), zap.Int("records", count), zap.String("why", why))
	}
	resp := step.Failure(wire.InvalidRecord)
	if p.Acks0 {
		resp.Details = rejectedByRule
	} else {
		details := kmsg.NewProduceResponseTopicPartition()
		details.ErrorMessage = kmsg.StringPtr(fmt.Sprintf("Oncegate has rejected %d of the batch's records, and stored none. Record %d: %s", count, first, why))
		details.ErrorRecords = make([]kmsg.ProduceResponseTopicPartitionErrorRecord, count)
		for n := range details.ErrorRecords {
			index, why := reason(n)
			details.ErrorRecords[n].RelativeOffset = int32(index)
			if n < maxExplained {
				details.ErrorRecords[n].ErrorMessage = kmsg.StringPtr("Oncegate has rejected this record: " + why)
			}
		}
		resp.Details = &wire.Details{Partition: &details}
	}
	p.Batches[kb.Index].RespondLocally(resp)
}

// checkPendingConflicts checks the slots of the pending ids with which a batch conflicts. Such a slot may be closed,
// or hold other records, and then there is no conflict. checkPendingConflicts reports whether it has learnt
// something, so that the batch needs a new verdict. It checks each slot once, and adds it to checked.
func (s *Step) checkPendingConflicts(kb *keyed.Batch, checked *[]keys.Slot, deadline time.Time) (needsVerdict bool, err error) {
	ctx, cancel := context.WithDeadline(s.client.Ctx, deadline)
	defer cancel()
	defer func() { kb.Verdict.Claim = nil }()
	for _, c := range kb.Verdict.Refusal.Pending {
		if slices.Contains(*checked, c.Slot) || slices.Contains(kb.UnusedSlots, c.Slot) {
			continue
		}
		*checked = append(*checked, c.Slot)
		kb.Verdict.Claim = c
		s.conn.Flush()
		needsVerdict, err = s.readConflictingSlot(ctx, kb)
		if needsVerdict || err != nil {
			kb.LookedUp = !s.store.IsShared() || kb.CanSkipLookup() || kb.Table.Refuses(kb.Records) != nil
			return needsVerdict, err
		}
	}
	return false, nil
}

// readConflictingSlot reads the slot of the verdict's claim, and reports whether it is now known what the slot holds.
func (s *Step) readConflictingSlot(ctx context.Context, kb *keyed.Batch) (settled bool, err error) {
	closed, err := s.store.CloseSlot(ctx, kb)
	if err != nil {
		return false, err
	}
	goal := resolver.ReadOpen
	if closed {
		goal = resolver.ReadClosed
	}
	res := resolve.Run(ctx, s.jobFor(kb, kb.Verdict.Claim.Slot, goal))
	if res.Outcome == resolver.Unknown && !closed { // the other content may still be stored, also if the log can't be read
		return false, nil
	}
	return true, s.noteSlot(ctx, kb, &res)
}
