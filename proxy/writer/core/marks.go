package core

import (
	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/sequence"
)

// On a compacted topic, Kafka keeps an empty batch for each producer id, and some consumers can't read past those. So a part may
// ask for a mark: a stamp without a producer id. A broker stores it, but does not check it. These rules replace that check:
//
//   - One batch is in flight, and only where its broker reads it at once. The caller sees to the latter.
//   - A batch that may be stored is looked for before each attempt.
//   - If an attempt has got no response, a broker may still be handling it. Only a second search, after a pause, shows that
//     the batch is missing. An attempt that arrives even later is stored twice.
//
// A mark is exactly what the batch's header has. So no release can take it for a producer id.

// IsMark reports whether the stamp has no producer id. A broker then stores each attempt that it gets.
func (s Stamp) IsMark() bool { return s.ProducerID < 0 }

// firstMark returns the mark that stands for the first stamp of an epoch. The later ones count on from it, as sequence numbers do.
func firstMark(producerID int64, epoch int16) Stamp {
	mark := Stamp{ProducerID: -1}
	mark.Epoch, mark.First = emulate.Batch{ProducerID: producerID, Epoch: epoch}.Mark()
	return mark
}

// canStamp reports whether the current epoch has the stamp that a fresh part needs. If not, the part waits for all batches
// before it. So the order holds when a topic begins or ends to get marks.
func (w *Writer[T, R]) canStamp(p *Part[T]) bool { return w.usable && p.NeedsMark == w.next.IsMark() }

// mayBeMarkedInLog reports whether a batch with a mark must be looked for before its next attempt. A broker that has not known
// the partition may have led it until just after the append.
func (b *batch[R]) mayBeMarkedInLog() bool {
	return b.Stamp.IsMark() && !b.isBare() && (b.inDoubt || b.hasMetNoTopic())
}

// isMarkAtLeader reports whether a leader has appended a batch with a mark, and then waited in vain for its followers. Kafka's error
// has the offset then. That is all that acks=1 asks for, while a search would have to wait for the followers. An offset of 0
// proves nothing, since a service may leave the field unset. Nor does a late error: a leader that has stood still may have been
// replaced, and then drops the batch.
func (b *batch[R]) isMarkAtLeader() bool {
	isOnTime := b.answeredAt-b.sentAt < 2*FollowersTimeout*millisecond
	return b.Stamp.IsMark() && b.Origin == Fresh && isOnTime && b.response.Offset > 0 && b.meaning().Outcome == produceerr.Unknown
}

// SearchPause returns how long the caller must wait before it begins the needed search.
func (w *Writer[T, R]) SearchPause() int64 {
	if w.searching && w.batches[0].lateAttempt == missedOnce {
		return emulate.Settle * millisecond
	}
	return 0
}

// SearchFrom returns the offset below which a copy does not count for the needed search, or −1.
//
// An inherited batch is missing if Kafka's cleaner has removed it, and then goes again. The later ones must follow it even if
// the log has them, or its old values would be the last.
func (w *Writer[T, R]) SearchFrom() int64 {
	if b := &w.batches[0]; b.Origin == Inherited && b.Stamp.sameEpoch(w.lastMark) && b.Stamp.IsMark() && sequence.After(b.Stamp.First, w.lastMark.First) {
		return w.lastMarkAt
	}
	return -1
}

// lateAttempt says whether an attempt for a batch with a mark may still reach the log.
type lateAttempt uint8

const (
	noLateAttempt lateAttempt = iota
	unanswered
	missedOnce
)

// missMark records that a search has not found the oldest batch, which has a mark. It reports whether that is final.
func (w *Writer[T, R]) missMark(why Searched) (isFinal bool) {
	b := &w.batches[0]
	if b.lateAttempt == unanswered && why == Absent {
		b.lateAttempt = missedOnce
		return false
	}
	if b.lateAttempt != noLateAttempt {
		b.lateAttempt, w.waitedFor = noLateAttempt, b.Stamp
	}
	return true
}
