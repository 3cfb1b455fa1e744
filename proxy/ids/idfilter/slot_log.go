package idfilter

import (
	"context"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
	"github.com/oncegate/oncegate/proxy/writer/resolve"
)

// This file finds out from the log what a slot holds.

// likelyTimestamp returns the probable timestamp of the first attempt for a batch's verdict.
func likelyTimestamp(batch *idtable.Batch) time.Time {
	if claimed := batch.Verdict.Claim.At; batch.OldestTimestamp > claimed { // the retry has new timestamps
		return time.UnixMilli(claimed).Add(-time.Second)
	}
	return time.UnixMilli(batch.OldestTimestamp)
}

// taskFor returns a resolver's task for the verdict's slot. to is the writer's job for its partition.
func (j *job) taskFor(to *writer.Job, goal resolver.Goal) resolve.Job {
	batch, slot, log := j.batch, j.batch.Verdict.Claim.Slot, to.Log()
	mayRead := func(ctx context.Context, offset int64) (bool, error) {
		if batch.ListsRead {
			return true, nil
		}
		return log.MayRead(ctx, offset)
	}
	return resolve.Job{
		Task:    resolver.Task{Goal: goal, From: slot.From, Slot: produceerr.Mixed, UsesClientLogin: j.login.IsPassthrough()},
		Log:     log,
		MayRead: mayRead,
		Search:  kafkalog.Search{ProducerID: slot.ProducerID, Epoch: slot.Epoch, BaseSequence: slot.First, Since: time.UnixMilli(batch.OldestTimestamp)},
	}
}

// settleByLog records what the log shows about the verdict's slot.
func (t *jobTurn) settleByLog(res *resolve.Result) error {
	table, batch := t.cfg.IDs, t.batch
	slot := batch.Verdict.Claim.Slot
	if res.Outcome == resolver.Unknown {
		return res.Err
	}
	if res.Outcome == resolver.Empty || (res.Untouched && table.Slots.IsExpired(batch)) { // records whose window has ended don't count
		table.SettleByFingerprints(batch, nil, step.UnknownOffset)
		return nil
	}
	t.foundFull = t.foundFull || t.last.Outcome != core.Stored
	h, _ := wire.PeekBatch(res.Held)
	// If Kafka has no idempotence, Oncegate checks the sequence numbers itself, and does not see what others have written.
	if !t.cfg.Dialer.Emulates() {
		t.w.PassSlot(slot.Partition, stampOf(slot), h.LastOffsetDelta+1)
	}
	identity := batch.Identity
	identity.Partition = slot.Partition // equal sequence numbers in two partitions are different records
	got, err := table.ReadStored(t.ctx, res.Held, &identity, func() {})
	switch {
	case err != nil:
		return err
	case t.core.Recognise(got.Records):
		t.logFields = step.Failure(wire.None)
		t.settleWritten(res.Offset)
	case got.Whole:
		table.SettleWholeSlot(batch, got.Records, res.Offset)
	default:
		table.SettleCompactedSlot(batch, got.Records, int(h.LastOffsetDelta)+1, res.Offset)
		if isAnyMissing := table.SaveUnresolved(batch, batch.Raw); isAnyMissing {
			t.report.NoticeRule(batch.Topic, notice.AgainUnresolved)
		}
	}
	return nil
}

// mayBeForgotten reports whether the brokers may have forgotten the producer id of a claim's slot. They remember it for
// a day, counted from the timestamps of its records. After that, they would fill the slot again. If Kafka has no
// idempotence, it also matters whether Oncegate still remembers the producer id.
//
// Brokers are trusted for half of that day. An older slot is read before it is written. Its age counts from its claim, or
// from the records' timestamps if these are older. A retry with a new timestamp hides the age of its first attempt.
func (s *Step) mayBeForgotten(batch *idtable.Batch, c *ids.Claim) bool {
	return time.Since(time.UnixMilli(min(c.At, batch.OldestTimestamp))) > 12*time.Hour || s.cfg.Dialer.SearchesByTime(c.Slot.ProducerID)
}

func fingerprintsOf(all []ids.Record) []uint64 {
	fingerprints := make([]uint64, len(all))
	for i := range all {
		fingerprints[i] = all[i].Fingerprint
	}
	return fingerprints
}
