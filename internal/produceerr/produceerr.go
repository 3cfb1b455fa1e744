// Package produceerr says what a broker's answer to a batch means: whether the batch is stored, whether
// its slot can still be filled, what becomes of its producer id, and whether clients send it again.
//
// It is a pure core, and the only place that sorts the error codes of a Produce response. The rules
// are the dialogues in testdata.
package produceerr

// Response is a broker's answer to one write of a batch, with what the writer knows of that write.
type Response struct {
	Code   int16
	Offset int64 // the base offset in the answer, also if that is an error
	// LogStart is the offset at which the log starts. It is left 0 if a batch counts as stored
	// although Kafka has deleted it since.
	LogStart int64
	// Resent is set if this write went out before, and got no answer. The error for the second copy
	// says nothing of the first.
	Resent bool
	Slot   Slot
}

// Slot says what else may have been written under the batch's producer id, epoch and sequence.
type Slot uint8

const (
	Fresh    Slot = iota // nothing
	Refilled             // the same records
	Mixed                // other records, or some of the same
)

// Outcome is what became of a write.
type Outcome uint8

const (
	// Unknown: the batch may be stored, now or later.
	Unknown Outcome = iota
	// Stored: all in-sync replicas have a batch of this size in the slot. In a Mixed slot, it may
	// hold other records.
	Stored
	// Refused: this write has stored nothing, and never will. Other writes may have filled the slot.
	Refused
	// Deleted: an earlier write was stored, and the log no longer holds it.
	Deleted
)

// SequenceAction says how a producer id may go on in the batch's partition.
type SequenceAction uint8

const (
	RetireProducerID SequenceAction = iota // not at all: the broker refuses it, or nobody knows its next sequence
	NextSlot                               // behind this batch
	SameSlot                               // in this slot, unless somebody else may write into it
	AfterSlotContent                       // behind what the slot holds, once the log has shown that
)

// Meaning is what follows from an Answer.
type Meaning struct {
	Outcome Outcome
	Offset  int64 // of a Stored batch; −1 if the broker did not say, or for another outcome
	// Taken is set if writing into the slot again is of no use. Only the log shows what it holds.
	Taken    bool
	Producer SequenceAction
	Cause    Cause
	Retry    Retry
}

// Of returns the meaning of an answer. The outcome of a code that it doesn't know is Unknown.
func Of(resp Response) Meaning {
	if resp.Code == 0 {
		if resp.Slot != Fresh && resp.Offset >= 0 && resp.Offset < resp.LogStart {
			return Meaning{Outcome: Deleted, Offset: -1}
		}
		return Meaning{Outcome: Stored, Offset: resp.Offset, Producer: NextSlot}
	}
	// The broker only says that the sequences are used up. Unlike a success, that doesn't tell the size
	// of the batch in the slot.
	if resp.Code == duplicateSequence && resp.Slot != Mixed {
		return Meaning{Outcome: Stored, Offset: -1, Producer: NextSlot}
	}
	cause, early := causeOf(resp.Code)
	m := Meaning{Offset: -1, Cause: cause, Retry: retryOf(resp.Code)}
	m.Taken = m.AboutSequences() && (resp.Resent || resp.Slot != Fresh)
	// Kafka gives an error the offset −1, unless it comes while the leader waits for its followers.
	// 0 proves nothing: other brokers leave the field unset.
	appended := resp.Offset > 0
	if (early || m.AboutSequences() && !m.Taken) && !resp.Resent && !appended {
		m.Outcome = Refused
	}
	switch {
	case cause == ProducerID, cause == UserStamps:
	case cause == Sequence && m.Taken:
		m.Producer = AfterSlotContent
	case cause != Sequence && m.Outcome == Refused:
		m.Producer = SameSlot
	}
	return m
}

// OfCode returns the meaning of a code for the first write into a fresh slot.
func OfCode(code int16) Meaning { return Of(Response{Code: code, Offset: -1}) }

// AboutSequences reports whether the error is about producer ids or sequences. It means nothing to
// a client that has none.
func (m Meaning) AboutSequences() bool { return m.Cause == Sequence || m.Cause == ProducerID }

// AboutBatch reports whether the error is about the records or their topic. The broker would have
// given it without a stamp, too, and whatever the acks.
func (m Meaning) AboutBatch() bool {
	return m.Cause == Records || m.Cause == Topic || m.Cause == NoTopic
}

// Final reports whether the write is refused, and no client sends the batch again.
func (m Meaning) Final() bool { return m.Outcome == Refused && m.Retry == Never }

// LooksRefusedForNow reports whether clients take the error for "not stored, try again". It need not
// be true.
func (m Meaning) LooksRefusedForNow() bool {
	return m.Retry != Never && m.Cause != SlowReplicas && m.Cause != LostReplicas
}
