package keying

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/sequence"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/roster"
	"github.com/oncegate/oncegate/proxy/internal/topics"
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

// reusesProducerID reports whether a batch with this header is written under its client's producer id, if possible.
func (c *Config) reusesProducerID(h *wire.BatchHeader) bool {
	return h.ProducerID >= 0 && h.BaseSequence >= 0 && c.Keys.AreVolatile() && !c.Dialer.Emulates()
}

// clientSlot returns the slot that the client's producer id, epoch and sequence number name.
func (s *Step) clientSlot(kb *keyed.Batch, st *step.Stamp) (keys.Slot, error) {
	producer := kb.Producer
	st.Place.Topic, st.Place.Partition = producer.Topic, producer.Partition
	from, err := s.logEndOf(kb.Topic, topics.Partition{Topic: producer.Topic, Index: producer.Partition})
	return keys.Slot{Topic: kb.TopicID, Partition: producer.Partition, ProducerID: producer.ID, Epoch: kb.Epoch, First: kb.BaseSequence, From: from}, err
}

// noticeSequenceLag gives notices if a batch's verdict makes the broker's sequence numbers lag behind the producer's.
func (rep *reporter) noticeSequenceLag(kb *keyed.Batch) {
	v := &kb.Verdict
	if v.Claim == nil || v.Claim != kb.NewClaim || !rep.cfg.reusesProducerID(&rep.view.Partitions[kb.Index].Batch) {
		return
	}
	slot := v.Claim.Slot
	if slot.ProducerID == kb.Producer.ID && sequence.Add(slot.First, int32(len(v.Write))) == sequence.Next(kb.LastSequence) {
		return
	}
	rep.noticeBatch(kb, producerNeedsRule)
	if slices.ContainsFunc(v.Write, func(i int) bool { return kb.Records[i].Mark != kb.Records[i].Key[0] }) {
		rep.noticeBatch(kb, sequencesLag)
	}
	if kb.Rule.EndsOnTime() && time.Since(time.UnixMilli(kb.OldestTimestamp)) > rep.cfg.Keys.WindowOf(kb.Rule) { // see lastBatches
		rep.noticeBatch(kb, timestampsTooOld)
	}
}

// showOnStatusPage puts a batch on the status page that was stored under its client's producer id. The page finds other
// batches through Oncegate's producer ids.
func (rep *reporter) showOnStatusPage(kb *keyed.Batch) {
	at := roster.Line{Owner: rep.client.Owner(), Topic: kb.Producer.Topic, Partition: kb.Producer.Partition, How: roster.ByKey}
	rep.cfg.Departed.Note(at, roster.Entry{Stored: 1, Used: rep.cfg.Clock.At(rep.cfg.Clock.Seconds())})
}
