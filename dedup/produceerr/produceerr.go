// Package produceerr says what a broker's response to a batch means: whether the batch is stored, whether its
// slot can still be filled, what happens to its producer id, and whether clients send it again.
//
// It is a pure core, and the only place that classifies the error codes of a Produce response. The rules are
// the dialogues in testdata.
package produceerr

// Response is a broker's response to one write of a batch, together with what the writer knows of that write.
type Response struct {
	Code   int16
	Offset int64 // the base offset in the response, even if it has an error
	// LogStart is the log start offset. A caller leaves it 0 if a batch should count as stored even after
	// Kafka has deleted it.
	LogStart int64
	// Resent is set if this batch was sent before, and got no response. An error for the second copy says
	// nothing about the first.
	Resent bool
	Slot   Slot
}

// Slot says what else may have been written with the batch's producer id, epoch and sequence number.
type Slot uint8

const (
	Fresh    Slot = iota // nothing
	Refilled             // the same records
	Mixed                // other records, or some of the same
)

// Outcome is the result of a write.
type Outcome uint8

const (
	// Unknown means that the batch may be stored, now or later.
	Unknown Outcome = iota
	// Stored means that all in-sync replicas have a batch of this size in the slot. In a Mixed slot, that
	// batch may have other records.
	Stored
	// Refused means that this write has stored nothing, and never will. Other writes may have filled the slot.
	Refused
	// Deleted means that an earlier write was stored, and the log no longer holds it.
	Deleted
)

// SequenceAction says which slot a producer id uses next in the batch's partition.
type SequenceAction uint8

const (
	RetireProducerID SequenceAction = iota // none: the broker refuses the producer id, or its next sequence number is unknown
	NextSlot                               // the slot after this batch
	SameSlot                               // this slot, unless another writer may fill it
	AfterSlotContent                       // the slot after this one, once the log has shown what this one holds
	LeavePartition                         // none, but the producer id goes on in other partitions
)

// Meaning is what follows from a Response.
type Meaning struct {
	Outcome Outcome
	Offset  int64 // the offset of a Stored batch; −1 if the broker did not say, or for another outcome
	// Taken is set if writing into the slot again would not help. Only the log shows what the slot holds.
	Taken    bool
	Producer SequenceAction
	Cause    Cause
	Retry    Retry
}

// Of returns the meaning of a response. For an unknown error code, the outcome is Unknown.
func Of(resp Response) Meaning {
	if resp.Code == 0 {
		if resp.Slot != Fresh && resp.Offset >= 0 && resp.Offset < resp.LogStart {
			return Meaning{Outcome: Deleted, Offset: -1}
		}
		return Meaning{Outcome: Stored, Offset: resp.Offset, Producer: NextSlot}
	}
	// DUPLICATE_SEQUENCE_NUMBER only says that the sequence numbers are used. Unlike a success, it doesn't
	// confirm the size of the batch in the slot. So it proves nothing for a Mixed slot.
	if resp.Code == duplicateSequence && resp.Slot != Mixed {
		return Meaning{Outcome: Stored, Offset: -1, Producer: NextSlot}
	}
	cause, beforeAppend := causeOf(resp.Code)
	m := Meaning{Offset: -1, Cause: cause, Retry: retryOf(resp.Code)}
	m.Taken = m.AboutSequences() && (resp.Resent || resp.Slot != Fresh)
	// An error with an offset comes after the append. An error without one may do so, too: Redpanda gives −1 with
	// every error, and other brokers leave the field unset. So only the code can show a refusal. NoTopic shows one only
	// if the partition is really missing. If the partition turns out to exist, the caller must count the batch as in doubt.
	appended := resp.Offset > 0
	isRefusal := beforeAppend || (m.AboutSequences() && !m.Taken)
	if isRefusal && !resp.Resent && !appended {
		m.Outcome = Refused
	}
	switch {
	case cause == ProducerID, cause == UserStamps:
		m.Producer = RetireProducerID
	case cause == Sequence && m.Taken:
		m.Producer = AfterSlotContent
	case cause != Sequence && m.Outcome == Refused:
		m.Producer = SameSlot
	case cause == NotLeader:
		m.Producer = LeavePartition
	default:
		m.Producer = RetireProducerID
	}
	return m
}

// IsTurnedAway reports whether a former leader has probably refused a write before appending it. Apache Kafka answers
// with the offset −1 only then, but Redpanda always does. So it is no proof, and may only be used where a mistake
// costs no more than a duplicate that the client would also get from Kafka alone.
func (resp Response) IsTurnedAway() bool {
	cause, _ := causeOf(resp.Code)
	return cause == NotLeader && resp.Offset == -1
}

// OfCode returns the meaning of a code for the first write into a fresh slot.
func OfCode(code int16) Meaning { return Of(Response{Code: code, Offset: -1}) }

// AboutSequences reports whether the error is about producer ids or sequence numbers. A client without
// idempotence would not understand such an error.
func (m Meaning) AboutSequences() bool { return m.Cause == Sequence || m.Cause == ProducerID }

// BelongsToBatch reports whether the error is for this batch alone. Clients don't retry it, or only to get it again. So
// it changes no order if the later batches go on.
func (m Meaning) BelongsToBatch() bool {
	return m.Cause == Records || m.Outcome != Stored && m.Retry == Never && !m.AboutSequences()
}

// MayRefuseStamps reports whether the broker may accept no batch with a producer id. It gives the same errors for other
// reasons, so only a batch without a producer id can tell.
func (m Meaning) MayRefuseStamps() bool { return m.Cause == UserStamps || m.Cause == TopicStamps }

// Final reports whether the write is refused, and no client sends the batch again.
func (m Meaning) Final() bool { return m.Outcome == Refused && m.Retry == Never }

// LooksRefusedForNow reports whether clients understand the error as "not stored, try again". The batch may be
// stored all the same.
func (m Meaning) LooksRefusedForNow() bool {
	return m.Retry != Never && m.Cause != SlowReplicas && m.Cause != LostReplicas
}
