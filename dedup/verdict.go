package dedup

// Kind is what to do with a batch.
type Kind uint8

const (
	// Forward: send the batch to the broker, and report the outcome by Stored, Failed or Lost.
	Forward Kind = iota + 1
	// Duplicate: a broker has stored the batch before. Answer with the verdict's Offset, which
	// is −1 if it is not known.
	Duplicate
	// Wait: the producer's first batch is in flight on the same link. Submit the batch again when Stored,
	// Failed or Lost returns this link.
	Wait
	// Hold: a batch before this one may have to be stored first. Answer with the verdict's
	// Code, after which the client sends the batch again. It is the error of the producer's
	// first batch, if that was refused.
	Hold
	// Ask: nothing is known of the producer, and this is not its first batch. Ask the broker
	// whether it knows the producer. Then submit the batch again, with the answer in Known.
	Ask
)

// Error codes of the Kafka protocol, for Table.Failed and Verdict.Code.
const (
	CodeCorruptMessage          = 2
	CodeUnknownTopicOrPartition = 3
	CodeNotLeader               = 6
	CodeRequestTimedOut         = 7
	CodeNotEnoughAfterAppend    = 20
	CodeOutOfOrderSequence      = 45
	CodeInvalidProducerEpoch    = 47
	CodeUnknownProducerID       = 59
	CodeUnknownTopicID          = 100
)

// Verdict is the result of Submit.
type Verdict struct {
	Kind   Kind
	Code   int16 // Hold: the protocol's error code
	Offset int64 // Duplicate: the base offset of the original, or −1
	// Reused reports that the stored batch with these sequences had another CRC. Either the client
	// has encoded the retry again, or it has used the sequences for other records. The broker decides.
	Reused bool
	// Retry reports that a broker has acknowledged the batch before, perhaps another leader.
	Retry bool
	// MayBeStale reports that a Hold may be needless: the broker may know the producer by now,
	// for example through another replica. Ask it, and if it says Yes, submit the batch again.
	MayBeStale bool
}

// Options set where idle windows are kept.
type Options struct {
	// Recall removes and returns the snapshot that Demote took. If it is nil, a window that
	// Sweep has removed is forgotten.
	Recall func(Key) (Snapshot, bool)
	// Demote takes the snapshot of an idle window. It may be nil.
	Demote func(Snapshot)
}
