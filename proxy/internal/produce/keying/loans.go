package keying

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/roster"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// If keys are only in memory, an idempotent producer's records are written with its own producer id.
// dedup/keys/reuse.go has the rules.

var (
	keysOutOfStep = notices.Notice{
		What:   "a repeat of an idempotent producer was left out, so Kafka no longer has its sequences; if Oncegate is killed, a retry of its messages without an id can be stored twice",
		Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, or give each message an id",
	}
	keysTooOld = notices.Notice{
		What:   "a repeat of an idempotent producer was left out; its timestamps lie before the rule's window, so if Oncegate is killed, a retry can be stored twice",
		Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, or use current timestamps",
	}
	keysBindProducer = notices.Notice{
		What:   "a repeat of an idempotent producer was left out; if Oncegate is restarted without enforce, Kafka refuses its batches until the producer is restarted",
		Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, or restart the producers together with Oncegate",
	}
	keysNotRecalled = notices.Notice{
		What:   "can't read what an idempotent producer has stored before Oncegate started; a retry can be stored twice if one of its messages was ever left out",
		Remedy: "give the user that the brokers see READ on the topic, or set STATE_DIR or IDEMPOTENCY_STORE",
	}
)

// borrows reports whether a batch is written with its client's producer id.
func (s *Step) borrows(kb *keyed.Batch) bool { return lends(s, &s.view.Partitions[kb.Index].Batch) }

// lends is borrows for the header of a client's batch.
func lends(s *Step, h *wire.BatchHeader) bool {
	return h.ProducerID >= 0 && h.BaseSequence >= 0 && s.cfg.Keys.AreVolatile() && !s.cfg.Dialer.Emulates()
}

// ownSlot returns the slot that the client's own stamp names.
func (s *Step) ownSlot(kb *keyed.Batch) (keys.Slot, error) {
	by := kb.Producer
	from, err := s.logEndOf(kb.Topic, topics.Partition{Topic: by.Topic, Index: by.Partition})
	return keys.Slot{Topic: kb.TopicID, Partition: by.Partition, ProducerID: by.ID, Epoch: kb.Epoch, First: kb.BaseSequence, From: from}, err
}

// noteLoan says if the verdict on a batch makes the broker's sequences lag behind the producer's.
func (s *Step) noteLoan(kb *keyed.Batch) {
	v := &kb.Verdict
	if v.Claim == nil || !s.borrows(kb) || v.Claim.Slot.ProducerID == kb.Producer.ID && v.Claim.Slot.First == kb.BaseSequence && len(v.Write) == len(kb.Records) {
		return
	}
	s.noticeRule(&s.view.Partitions[kb.Index], keysBindProducer)
	if slices.ContainsFunc(v.Write, func(i int) bool { return kb.Records[i].Mark != kb.Records[i].Key[0] }) {
		s.noticeRule(&s.view.Partitions[kb.Index], keysOutOfStep)
	}
	if kb.Rule.EndsOnTime() && time.Since(time.UnixMilli(kb.OldestTimestamp)) > s.cfg.Keys.WindowOf(kb.Rule) { // see lastBatches
		s.noticeRule(&s.view.Partitions[kb.Index], keysTooOld)
	}
}

// showLoan puts a stored batch on the status page. The page finds other batches in their lanes.
func (s *Step) showLoan(kb *keyed.Batch) {
	at := roster.Line{Owner: s.client.Owner(), Topic: kb.Producer.Topic, Partition: kb.Producer.Partition, How: roster.ByKey}
	s.cfg.Departed.Note(at, roster.Entry{Stored: 1, Used: s.cfg.Clock.At(s.cfg.Clock.Seconds())})
}
