package keying

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/sequence"
	"github.com/oncegate/oncegate/proxy/internal/ids/keyed"
	"github.com/oncegate/oncegate/proxy/internal/report/notices"
)

// If ids are kept only in memory, an idempotent producer's records are written under the client's producer id. So
// the broker still recognises a retry after Oncegate has restarted. dedup/keys/reuse.go has the details.

var (
	sequencesLag = notices.Notice{
		What:   "a repeat of an idempotent producer was skipped, so this producer now depends on Oncegate; if Oncegate is killed, a retry of its messages without an id can be stored twice",
		Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, or give each message an id",
	}
	timestampsTooOld = notices.Notice{
		What:   "a repeat of an idempotent producer was skipped; its timestamps lie before the rule's window, so if Oncegate is killed, a retry can be stored twice",
		Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, or use current timestamps",
	}
	producerNeedsRule = notices.Notice{
		What:   "a repeat of an idempotent producer was skipped; if Oncegate is restarted without enforce, Kafka refuses its batches until the producer is restarted",
		Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, or restart the producers together with Oncegate",
	}
	stateUnreadable = notices.Notice{
		What:   "can't read what an idempotent producer has stored before Oncegate started; a retry can be stored twice if one of its messages was ever skipped",
		Remedy: "give the user that the brokers see READ on the topic, or set STATE_DIR or IDEMPOTENCY_STORE",
	}
)

// reusesProducerID reports whether a batch is written under its client's producer id, if possible.
func (c *Config) reusesProducerID(kb *keyed.Batch) bool {
	return kb.Producer.ID >= 0 && kb.BaseSequence >= 0 && c.Keys.AreVolatile() && !c.Dialer.Emulates()
}

// noticeSequenceLag gives notices if a batch's verdict makes the broker's sequence numbers lag behind the producer's.
func (rep *reporter) noticeSequenceLag(kb *keyed.Batch) {
	v := &kb.Verdict
	if v.Claim == nil || v.Claim != kb.NewClaim || !rep.cfg.reusesProducerID(kb) {
		return
	}
	slot := v.Claim.Slot
	if slot.ProducerID == kb.Producer.ID && sequence.Add(slot.First, int32(len(v.Write))) == sequence.Next(kb.LastSequence) {
		return
	}
	rep.noticeRule(kb.Topic, producerNeedsRule)
	if slices.ContainsFunc(v.Write, func(i int) bool { return kb.Records[i].Mark != kb.Records[i].Key[0] }) {
		rep.noticeRule(kb.Topic, sequencesLag)
	}
	if kb.Rule.EndsOnTime() && time.Since(time.UnixMilli(kb.OldestTimestamp)) > rep.cfg.Keys.WindowOf(kb.Rule) { // see lastBatches
		rep.noticeRule(kb.Topic, timestampsTooOld)
	}
}
