package keys

import "github.com/oncegate/oncegate/dedup/sequence"

// If ids are only in memory, a kill loses them, and also the slots of the batches in flight. Then the
// retry of an idempotent producer would be stored twice, although Kafka alone would recognise it. So
// Oncegate reuses the client's producer id: the records go into the next slot of that producer id. A new
// process finds this slot by asking the broker, and a late copy can't be stored anywhere else.
//
// Until one of the client's records is skipped, its batches keep their sequence numbers. They are "in
// step", and the broker recognises their retries. After that, the broker's sequence numbers are lower than
// the client's; they are never higher. So if the broker has a sequence number, the client's record with
// that number is stored, or another record of the same batch is stored in its place.

// Lack is what is missing before the table can decide on a batch.
type Lack uint8

const (
	LacksNothing Lack = iota
	LacksState        // the caller must ask the broker about the producer, and call Told or NotTold
	LacksSlot         // the client's producer id can't be used; the caller must Submit with one of Oncegate's
)

type clientProducer struct {
	topic      [16]byte
	partition  int32
	producerID int64
}

func clientProducerOf(s Slot) clientProducer {
	return clientProducer{s.Topic, s.Partition, s.ProducerID}
}

// reusedProducer is what is known of a client's producer id that Oncegate reuses in a partition.
type reusedProducer struct {
	epoch         int16
	next          int32 // the first sequence of its next slot
	basis         basis
	knownToBroker bool   // the broker knew the producer when it was asked
	foundSlotFull bool   // a slot was full already, so another process may have skipped records
	hasWritten    bool   // one of its slots is filled, or may be
	hasPending    bool   // ids are pending in that slot
	contested     int    // how many of the next slots another process may still fill
	from          int64  // if so, not before this offset
	link          uint64 // the connection over which the last batch came
	used          int64  // on the caller's clock

	joined joined // what is pending in the next slot, if that is a joined batch
}

// maxInFlight is how many batches of an idempotent producer another process may still have.
const maxInFlight = 5

// basis says how the next slot of a reused producer id is known.
type basis uint8

const (
	assumed      basis = iota // from what this process has written; the broker may have more
	unverifiable              // like assumed, but the broker can't be asked
	confirmed                 // from the broker
	refuted                   // what was assumed is wrong, so the broker must be asked
	ended                     // the next slot is not known, and the producer id is not used again in this epoch
)

// reusedProducerOf returns the state of the producer in a client's stamp, and creates it if needed. It
// returns nil if the producer has begun a new epoch since.
func (t *Table) reusedProducerOf(client Slot) *reusedProducer {
	producer := t.reused[clientProducerOf(client)]
	switch {
	case producer == nil || client.Epoch > producer.epoch:
		if t.reused == nil {
			t.reused = make(map[clientProducer]*reusedProducer)
		}
		producer = &reusedProducer{epoch: client.Epoch, contested: maxInFlight}
		t.reused[clientProducerOf(client)] = producer
	case client.Epoch < producer.epoch:
		return nil
	}
	return producer
}

// Borrow decides on a batch of an idempotent producer like Submit, but reuses the client's producer id.
// client is the stamp that the client gave the batch. The producer's earlier batches must be stored. link
// identifies the client's connection, and now is the time on the caller's clock.
func (t *Table) Borrow(batch []Record, client Slot, link uint64, now int64) (Verdict, Lack) {
	return t.LookUp(batch).Borrow(client, link, now)
}

// reuse does the work of Borrow for a batch that is not refused. noneStored says that none of its ids is
// stored.
//
// The invariant: after the batch, the broker's next sequence number is not ahead of the client's. Otherwise the broker would
// take a later new batch for a retry, and drop it. Also, at most one slot of the producer id is open, since the next slot
// begins where that one ends. If either can't be kept, the result is LacksSlot.
func (t *Table) reuse(batch []Record, client Slot, link uint64, now int64, noneStored bool) (Verdict, Lack) {
	newCount := t.countNew(batch, noneStored)
	// Nothing new is written, so no slot of the producer id is needed.
	if newCount == 0 {
		return t.submit(batch, client, noneStored), LacksNothing
	}
	producer := t.reusedProducerOf(client)
	if producer == nil {
		return Verdict{}, LacksSlot
	}
	if producer.link != link { // the producer may have written through another process meanwhile
		producer.link = link
		producer.contested = maxInFlight
		if producer.basis == confirmed {
			producer.basis = assumed
		}
	}
	producer.used = now
	if producer.basis == confirmed && !producer.knownToBroker && !producer.hasWritten && !producer.hasPending { // the broker still accepts any sequence
		producer.next = client.First
	}
	// These are the next sequence numbers after this batch, if all its new records are stored.
	brokerNext := sequence.Add(producer.next, int32(newCount))
	clientNext := sequence.Add(client.First, int32(len(batch)))
	// A joined batch may begin with retries. Its other records then keep their sequence numbers, too.
	retried := len(batch) - newCount
	inStep := brokerNext == clientNext && t.countNew(batch[:retried], noneStored) == 0
	switch {
	// The size of the open slot, and so the place of the next one, is not known.
	case producer.hasPending, producer.basis == ended:
		return Verdict{}, LacksSlot
	// A guess is enough only in step, where the broker checks it like any batch of the client.
	case producer.basis == refuted, producer.basis == assumed && (!inStep || producer.foundSlotFull):
		return Verdict{}, LacksState
	case inStep:
	// Out of step, only the broker's word will do, and the broker must not get ahead of the client.
	case producer.basis == unverifiable, sequence.After(brokerNext, clientNext):
		return Verdict{}, LacksSlot
	}
	slot := client
	slot.First = producer.next
	if producer.contested > 0 && producer.basis == confirmed {
		slot.From = producer.from
	}
	v := t.submit(batch, slot, noneStored)
	v.Claim.reused = producer
	producer.hasPending = len(v.Claim.records) > 0
	// A batch of the other process may have as many records, but other ones. That process may have skipped a
	// repeat that this one doesn't know, so even a batch that is in step may find the slot filled with other records.
	if producer.contested > 0 && (!inStep || producer.basis == confirmed && producer.knownToBroker) && producer.hasPending {
		v.Claim.taken = true
		v.Sure = false
		v.Last = false
	}
	return v, LacksNothing
}

// ProducerState is what a partition's leader knows of a producer.
type ProducerState struct {
	Known bool // the leader has a batch of the producer
	Epoch int16
	Next  int32 // the sequence after its last batch
	From  int64 // its next batch can't lie before this offset
	// Batches are its last batches, oldest first. They were read from the log after the other fields.
	Batches []Logged
}

// Logged is a batch in the log.
type Logged struct {
	Epoch   int16
	Next    int32    // the sequence after it
	Offset  int64    // −1 if compaction has removed some of its records
	Records []Record // for a record without an id, Key is made from the stamp in the log
}

// Told records the broker's state of a producer, after Borrow has returned LacksState. The ids in the
// producer's last batches count as stored.
func (t *Table) Told(client Slot, state ProducerState) {
	for _, b := range state.Batches {
		t.learn(client, b.Records, b.Offset)
		if !state.Known || b.Epoch > state.Epoch || b.Epoch == state.Epoch && sequence.After(b.Next, state.Next) { // the batch was stored meanwhile
			state.Known = true
			state.Epoch = b.Epoch
			state.Next = b.Next
		}
	}
	producer := t.reusedProducerOf(client)
	if producer == nil || producer.basis != assumed && producer.basis != refuted {
		return
	}
	nextBefore := producer.next
	if producer.basis == refuted {
		nextBefore = 0
	}
	producer.basis = confirmed
	producer.from = state.From
	producer.knownToBroker = state.Known
	producer.foundSlotFull = false
	switch {
	case !state.Known && nextBefore != 0: // a broker may check the sequences of a producer that it does not list
	case !state.Known: // a broker then accepts any sequence
		producer.next = client.First
	case state.Epoch == client.Epoch:
		producer.next = state.Next
	case state.Epoch > client.Epoch || client.First != 0 || producer.next != 0:
		producer.basis = ended
	}
	if producer.hasPending || nextBefore != 0 && sequence.After(nextBefore, producer.next) { // another batch of the producer was decided on meanwhile
		producer.basis = ended
	}
}

// learn records that the partition of a slot has some records, from an offset on.
func (t *Table) learn(in Slot, logged []Record, offset int64) {
	for rank, r := range logged {
		if _, stored := t.find(r.Key); !stored && r.Key != (Key{}) && t.pending.get(r.Key) == nil {
			t.add(&in, &r, offsetAt(offset, rank))
		}
	}
}

// NotTold records that the broker will never return the producer's state. Batches that are in step still
// keep their stamps.
func (t *Table) NotTold(client Slot) {
	producer := t.reusedProducerOf(client)
	switch {
	case producer == nil:
	case producer.basis == refuted:
		producer.basis = ended
	case producer.basis == assumed:
		producer.basis = unverifiable
		if producer.next == 0 && !producer.hasPending {
			producer.next = client.First
		}
	}
}

// Borrowed reports whether the claim's slot belongs to a client's producer id; see Table.Borrow. If a broker refuses
// the sequence or epoch of such a slot, and the log has nothing there, it can never be filled.
func (c *Claim) Borrowed() bool { return c.reused != nil }

// LiesAt records the offset with which a broker has acknowledged the claim's slot.
func (c *Claim) LiesAt(offset int64) {
	if c.reused != nil && offset >= 0 && offset < c.Slot.From {
		c.reused.foundSlotFull = true
	}
}

// unknownSize is given to Claim.end if nobody knows how many records the slot holds.
const unknownSize = -1

// end records that a claim is over, and how many records its slot holds.
func (c *Claim) end(size int) {
	c.over = true
	producer := c.reused
	if producer == nil || c.Slot.First != producer.next {
		return
	}
	if len(c.records) > 0 {
		producer.hasPending = false
		producer.joined = joined{}
	}
	if size != 0 {
		producer.hasWritten = true
	}
	if c.taken && producer.basis == assumed {
		producer.foundSlotFull = true
	}
	switch {
	case size == unknownSize && producer.basis == assumed:
		producer.basis = refuted
		producer.contested = maxInFlight
	case size == unknownSize:
		producer.basis = ended
	case size > 0:
		producer.next = sequence.Add(producer.next, int32(size))
		producer.contested = max(0, producer.contested-1)
	}
}

// SweepLoans forgets the reused producer ids that were last used before a time. It keeps a producer id if
// ids are pending in its next slot.
func (t *Table) SweepLoans(before int64) {
	for name, producer := range t.reused {
		switch {
		case producer.used >= before:
		case !producer.hasPending:
			delete(t.reused, name)
		case producer.basis == confirmed:
			producer.basis = assumed
		}
	}
}
