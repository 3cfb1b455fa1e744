package ids

import "github.com/oncegate/oncegate/dedup/sequence"

// Producer identifies a client's producer id in one partition.
type Producer struct {
	Topic     uint32
	Partition int32
	ID        int64
}

// Order checks the sequence numbers of idempotent clients, as a broker does. The brokers never see these
// numbers, since Oncegate stamps each batch again. If a batch fails, the later batches must fail too: some
// clients treat the acknowledgement of a later batch as one for the earlier batch, too.
type Order struct {
	// SeesAll says that no batch can have gone through another Oncegate.
	SeesAll bool

	next map[Producer]producerSequence
}

type producerSequence struct {
	epoch int16
	next  int32  // sequence of the next record
	used  uint32 // on the caller's clock

	// firsts holds where the last stored batches began, oldest first. Brokers remember as many.
	firsts [5]int32
	stored uint8 // how many of them are set

	gap   bool   // the last batch was Early (see NoteGap)
	early int32  // its first sequence
	link  uint64 // and its connection
}

// NewOrder returns an Order that knows no producers.
func NewOrder() *Order { return &Order{next: make(map[Producer]producerSequence)} }

// Standing is the result of checking a batch's sequence number.
//
// A Stale batch gets an error. Its records without an id would otherwise be taken for retries, and get a false success. That
// shows only while five later batches of its producer are remembered.
type Standing uint8

const (
	InOrder  Standing = iota // the next one, or a retry of a recent one
	Early                    // a batch before it is missing, but may have gone through another Oncegate
	AfterGap                 // a batch before it is missing
	OldEpoch                 // the producer has begun a new epoch since
	Stale                    // too old for a retry: the producer uses its sequences again
)

// Check checks the sequence number of a batch, and records that the batch has arrived. The first batch of a producer
// may have any sequence: Oncegate may have restarted.
func (o *Order) Check(p Producer, epoch int16, first int32, now uint32) Standing {
	at, known := o.next[p]
	switch {
	case known && epoch < at.epoch:
		return OldEpoch
	case !known:
		at = producerSequence{epoch: epoch, next: first}
	case epoch > at.epoch: // a new epoch begins at sequence 0, as at a broker
		at = producerSequence{epoch: epoch}
	}
	at.used = now
	at.gap = at.gap && sequence.After(first, at.next)
	o.next[p] = at
	switch isEarly := sequence.After(first, at.next); {
	case isEarly && o.SeesAll:
		return AfterGap
	case isEarly:
		return Early
	case int(at.stored) == len(at.firsts) && sequence.After(at.firsts[0], first):
		return Stale
	}
	return InOrder
}

// NoteGap closes the gap before an Early batch, once it is clear that the missing batches went through another Oncegate. It
// must be called exactly once for each Early batch, and ignores all others.
//
// After an error, a client goes back to the oldest batch that it still has. If that one is Early, too, the missing ones will
// never come. That holds only within one connection: an old one may still deliver the same batches.
func (o *Order) NoteGap(p Producer, epoch int16, first int32, link uint64) {
	at, known := o.next[p]
	if o.SeesAll || !known || at.epoch != epoch || !sequence.After(first, at.next) {
		return
	}
	wentBack := at.gap && at.link == link && !sequence.After(first, at.early)
	if wentBack {
		at.next = first
	}
	at.gap = !wentBack
	at.early = first
	at.link = link
	o.next[p] = at
}

// Stored records that a batch is stored. last is the sequence of its last record.
func (o *Order) Stored(p Producer, epoch int16, last int32) {
	next := sequence.Next(last)
	if at, known := o.next[p]; known && at.epoch == epoch && sequence.After(next, at.next) {
		copy(at.firsts[:], at.firsts[1:])
		at.firsts[len(at.firsts)-1] = at.next
		at.next = next
		at.stored = min(at.stored+1, uint8(len(at.firsts)))
		o.next[p] = at
	}
}

// IsStored reports whether the batch with this last sequence is stored already.
func (o *Order) IsStored(p Producer, epoch int16, last int32) bool {
	at, known := o.next[p]
	return known && at.epoch == epoch && sequence.After(at.next, last)
}

// Knows reports whether a producer is known.
func (o *Order) Knows(p Producer) bool {
	_, known := o.next[p]
	return known
}

// Forget makes the next batch of a producer its first one.
func (o *Order) Forget(p Producer) { delete(o.next, p) }

// Sweep forgets producers that were last used before a time. They must have nothing in
// flight.
func (o *Order) Sweep(before uint32) {
	for p, at := range o.next {
		if at.used < before {
			delete(o.next, p)
		}
	}
}
