package keying

import (
	"hash/maphash"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/sequence"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/resolve"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// countRepeats counts the repeats in a batch whose client gets a success. If an idempotent producer has had a
// success for the same sequences before, Kafka alone would have left them out, too.
func (s counting) countRepeats(kb *keyed.Batch, repeats, conflicts uint64) {
	retried := min(repeats, s.noteSequences(kb))
	conflicts = min(conflicts, repeats-retried)
	if repeats > 0 {
		s.client.Counts().Idempotent.Add(retried)
		s.client.Counts().Conflicts.Add(conflicts)
		s.client.Counts().ByID.Add(repeats - retried - conflicts)
	}
}

// countRefilled counts the records that a batch's last turn has found in an older slot, or has written into it.
// They are duplicates if the slot was full before. An idempotent producer may have kept its sequences for them.
func (s counting) countRefilled(kb *keyed.Batch, records uint64) {
	switch {
	case kb.Verdict.Claim.Slot == kb.NewSlot:
	case s.foundFull && kb.Producer.ID < 0:
		s.client.Counts().ByID.Add(records)
	default:
		s.client.Counts().Unsure.Add(records)
	}
}

// wasFull reports whether the slot of a batch's verdict was full before the batch tried to fill it.
func (s counting) wasFull(kb *keyed.Batch, res *resolve.Result) bool {
	if res.Appended.Response == nil || res.Appended.Partition().ErrorCode != wire.None {
		return res.Outcome == resolver.Holds || res.Outcome == resolver.Stored
	}
	told := res.Appended.Partition()
	success := step.Success{Version: res.Appended.Response.Version, LogAppendTime: told.LogAppendTime, LogStart: told.LogStartOffset}
	at := topics.Partition{Topic: kb.Producer.Topic, Index: kb.Verdict.Claim.Slot.Partition}
	return s.client.HadBatch(at, success, s.view.Partitions[kb.Index].Batch.MaxTimestamp)
}

// noteSequences remembers the client's own sequences, and returns how many records had them before.
func (s counting) noteSequences(kb *keyed.Batch) (retried uint64) {
	if kb.Producer.ID < 0 {
		return 0
	}
	type stamp struct {
		keys.Producer
		epoch int16
		first int32
	}
	parts := kb.Parts
	if parts == nil {
		parts = []int32{int32(len(kb.Records))}
	}
	at := stamp{kb.Producer, kb.Epoch, kb.BaseSequence}
	for _, n := range parts {
		if s.cfg.answered.Add(maphash.Comparable(placeSeed, at), 1) == 0 {
			retried += uint64(n)
		}
		at.first = sequence.Add(at.first, n)
	}
	return retried
}
