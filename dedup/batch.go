package dedup

// MaxInFlight is how many batches an idempotent client has in flight at most for one
// partition. A window keeps the same number of stored batches, as Kafka's brokers do (KIP-98,
// ProducerStateEntry.NUM_BATCHES_TO_RETAIN).
const MaxInFlight = 5

// Key identifies a window: the last stored batches of one producer id in one partition.
type Key struct {
	// Topic is the caller's handle for one incarnation of a topic. A topic that is deleted and
	// created again must get another handle. Otherwise it would inherit the old window, and
	// records of a client that starts again at sequence 0 would be taken for duplicates.
	Topic      uint32
	Partition  int32
	ProducerID int64
}

// Link identifies a client connection and the upstream connection that belongs to it. Batches
// keep their order only within one link. A newer connection has a higher number.
type Link uint64

// Batch describes one record batch, and the connection that it came on.
type Batch struct {
	Key
	Epoch int16 // producer epoch
	// First and Last are the sequences of the first and the last record, both
	// in 0 … 2147483647. Last may be less than First: sequence numbers wrap.
	First, Last int32
	// CRC is the batch's own CRC-32C. If it differs from that of the stored batch, the broker
	// decides whether the batch is a duplicate: the client may have encoded a retry anew, or may
	// have used the sequences for two different contents.
	CRC uint32
	// Link is the connection that the batch came on.
	Link Link
	// Leader identifies the current leadership of the partition. The caller changes it when the broker's
	// log may have changed: when another broker leads, or when the connection to the same broker broke. It
	// is never 0.
	Leader uint32
	// Known says whether the broker knows the producer. Set it after the verdict Ask, or after a verdict
	// with MayBeStale.
	Known Answer
}

// Answer is what a broker says when it is asked whether it knows a producer.
type Answer uint8

const (
	NotAsked Answer = iota
	Yes
	No         // or the broker can't tell at the moment
	NeverTells // the broker is too old, or the right to ask is missing
)

// noLeader is a value of Batch.Leader that no batch has. A window with it forwards every batch.
const noLeader = 0
