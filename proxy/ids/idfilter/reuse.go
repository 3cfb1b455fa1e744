package idfilter

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// If ids are kept only in memory, an idempotent producer's records are written under the client's producer id. So
// the broker still recognises a retry after Oncegate has restarted. dedup/keys/reuse.go has the details.

// reusesProducerID reports whether a batch is written under its client's producer id, if possible.
func (c *Config) reusesProducerID(kb *idtable.Batch) bool {
	return kb.Producer.ID >= 0 && kb.BaseSequence >= 0 && c.Keys.AreVolatile() && !c.Dialer.Emulates()
}

// noticeSequenceLag gives notices if a batch's verdict makes the broker's sequence numbers lag behind the producer's.
func (rep *reporter) noticeSequenceLag(kb *idtable.Batch) {
	v := &kb.Verdict
	if v.Claim == nil || v.Claim != kb.NewClaim || !rep.cfg.reusesProducerID(kb) {
		return
	}
	slot := v.Claim.Slot
	if slot.ProducerID == kb.Producer.ID && sequence.Add(slot.First, int32(len(v.Write))) == sequence.Next(kb.LastSequence) {
		return
	}
	rep.noticeRule(kb.Topic, notice.ProducerNeedsRule)
	if slices.ContainsFunc(v.Write, func(i int) bool { return kb.Records[i].Fingerprint != kb.Records[i].Key[0] }) {
		rep.noticeRule(kb.Topic, notice.SequencesLag)
	}
	if kb.Rule.EndsOnTime() && time.Since(time.UnixMilli(kb.OldestTimestamp)) > rep.cfg.Keys.WindowOf(kb.Rule) { // see lastBatches
		rep.noticeRule(kb.Topic, notice.TimestampsTooOld)
	}
}
