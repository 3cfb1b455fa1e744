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

// This file finds out from the log what a slot holds, when no response of a broker proves it. To "settle" a slot is to record
// that: the ids in it become stored, and its other ids free. The resolver (dedup/resolver) decides when to write and to read.

// likelyTimestamp guesses the timestamp of the batch that was first written into the verdict's slot. The search for the slot
// tries that place in the log. A wrong guess costs only time.
func likelyTimestamp(batch *idtable.Batch) time.Time {
	if claimed := batch.Verdict.Claim.At; batch.OldestTimestamp > claimed { // the retry has new timestamps, so use the claim
		return time.UnixMilli(claimed).Add(-time.Second)
	}
	return time.UnixMilli(batch.OldestTimestamp)
}

// taskFor returns a resolver's task that can find the verdict's slot in the log, by its stamp. to is the writer's job for the
// slot's partition. If the goal is to write, the caller must add the means for that.
func (j *job) taskFor(to *writer.Job, goal resolver.Goal) resolve.Job {
	batch, slot, log := j.batch, j.batch.Verdict.Claim.Slot, to.Log()
	mayRead := func(ctx context.Context, offset int64) (bool, error) {
		if batch.ListsRead { // the broker has listed READ among the user's rights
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

// settleByLog settles the verdict's slot by what the resolver has read from the log. The ids that lie there become stored, and
// their records are skipped from now on. The others become free, so that the next turn writes them. But if compaction may have
// removed a record, its id can become unresolved. If the resolver has found out nothing, settleByLog returns res.Err.
func (t *jobTurn) settleByLog(res *resolve.Result) error {
	table, batch := t.cfg.IDs, t.batch
	slot := batch.Verdict.Claim.Slot
	if res.Outcome == resolver.Unknown {
		return res.Err
	}
	// A slot also counts as empty if its ids' window has ended, and this turn has not written there. The records are new then.
	if res.Outcome == resolver.Empty || (res.Untouched && table.Slots.IsExpired(batch)) {
		table.SettleByFingerprints(batch, nil, step.UnknownOffset)
		return nil
	}
	t.foundFull = t.foundFull || t.latestWrite.Outcome != core.Stored // without a success, another write has filled the slot
	h, _ := wire.PeekBatch(res.Held)
	// Tell the writer the sequence number of its next slot. That is not safe if Kafka has no idempotence: Oncegate then checks
	// the sequence numbers itself, and does not see what others have written.
	if !t.cfg.Dialer.Emulates() {
		t.w.PassSlot(slot.Partition, stampOf(slot), h.LastOffsetDelta+1)
	}
	identity := batch.Identity
	identity.Partition = slot.Partition // equal sequence numbers in two partitions are different records
	nothingBeforeSchemaWait := func() {}
	got, err := table.ReadStored(t.ctx, res.Held, &identity, nothingBeforeSchemaWait)
	switch {
	case err != nil:
		return err
	case t.core.Recognise(got.Records):
		// The slot holds the job's last records, and some have no id. Another turn would store those again, so this counts as
		// the broker's success.
		success := step.BareSuccess()
		t.logFields = success
		t.settleWritten(res.Offset)
	case got.Whole: // compaction has removed nothing
		table.SettleWholeSlot(batch, got.Records, res.Offset)
	default:
		table.SettleCompactedSlot(batch, got.Records, int(h.LastOffsetDelta)+1, res.Offset)
		if isAnyUnresolved := table.DeclareUnresolved(batch, batch.Raw); isAnyUnresolved {
			t.report.NoticeRule(batch.Topic, notice.AgainUnresolved)
		}
	}
	return nil
}

// mayBeForgotten reports whether the producer id of a claim's slot may be forgotten: by the brokers, or by Oncegate if Kafka has
// no idempotence. A retry would then fill the slot a second time, so such a slot is read before it is written.
//
// Brokers remember a producer id for a day, counted from its records' timestamps. They are trusted for half of that. The age
// counts from the claim, or from the batch's timestamps if these are older. That has a limit: if a retry has new timestamps,
// the old ones of its first attempt are not seen.
func (s *Step) mayBeForgotten(batch *idtable.Batch, c *ids.Claim) bool {
	age := time.Since(time.UnixMilli(min(c.At, batch.OldestTimestamp)))
	isUnknownToEmulator := s.cfg.Dialer.EmulatorMayMissRetry(c.Slot.ProducerID)
	return age > 12*time.Hour || isUnknownToEmulator
}

func fingerprintsOf(all []ids.Record) []uint64 {
	fingerprints := make([]uint64, len(all))
	for i := range all {
		fingerprints[i] = all[i].Fingerprint
	}
	return fingerprints
}
