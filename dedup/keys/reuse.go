package keys

import "github.com/oncegate/oncegate/internal/sequence"

// If ids are only in memory, a kill loses them, and also the slots of the batches in flight. Then the
// retry of an idempotent producer would be stored twice, although Kafka alone would recognise it. So
// Oncegate reuses the client's producer id: the records go into the next slot of that producer id. A new
// process finds this slot by asking the broker, and a late copy can't land anywhere else.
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
	begun         bool   // one of its slots is filled, or may be
	busy          bool   // ids are pending in that slot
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
	assumed   basis = iota // from what this process has written; the broker may have more
	blind                  // like assumed, but the broker can't be asked
	confirmed              // from the broker
	refuted                // what was assumed is wrong, so the broker must be asked
	ended                  // it is not known, and the producer id is not used again in this epoch
)

// reusedProducerOf returns the state of the producer in a client's stamp, and creates it if needed. It
// returns nil if the producer has begun a new epoch since.
func (t *Table) reusedProducerOf(client Slot) *reusedProducer {
	l := t.reused[clientProducerOf(client)]
	switch {
	case l == nil || client.Epoch > l.epoch:
		if t.reused == nil {
			t.reused = make(map[clientProducer]*reusedProducer)
		}
		l = &reusedProducer{epoch: client.Epoch, contested: maxInFlight}
		t.reused[clientProducerOf(client)] = l
	case client.Epoch < l.epoch:
		return nil
	}
	return l
}

// Borrow decides on a batch of an idempotent producer like Submit, but reuses the client's producer id.
// client is the stamp that the client gave the batch. The producer's earlier batches must be stored. link
// identifies the client's connection, and now is the time on the caller's clock.
func (t *Table) Borrow(batch []Record, client Slot, link uint64, now int64) (Verdict, Lack) {
	return t.LookUp(batch).Borrow(client, link, now)
}

// reuse does the work of Borrow for a batch that is not refused. unknown says that none of its ids is
// stored.
func (t *Table) reuse(batch []Record, client Slot, link uint64, now int64, unknown bool) (Verdict, Lack) {
	fresh := t.freshIn(batch, unknown)
	if fresh == 0 {
		return t.submit(batch, client, unknown), LacksNothing
	}
	l := t.reusedProducerOf(client)
	if l == nil {
		return Verdict{}, LacksSlot
	}
	if l.link != link { // the producer may have written through another process meanwhile
		l.link, l.contested = link, maxInFlight
		if l.basis == confirmed {
			l.basis = assumed
		}
	}
	l.used = now
	if l.basis == confirmed && !l.knownToBroker && !l.begun && !l.busy { // the broker still accepts any sequence
		l.next = client.First
	}
	inStep := fresh == len(batch) && client.First == l.next
	brokerNext := sequence.Add(l.next, int32(fresh))
	clientNext := sequence.Add(client.First, int32(len(batch)))
	switch {
	case l.busy, l.basis == ended:
		return Verdict{}, LacksSlot
	case l.basis == refuted, l.basis == assumed && (!inStep || l.foundSlotFull):
		return Verdict{}, LacksState
	case inStep:
	case l.basis == blind, sequence.After(brokerNext, clientNext): // the broker would be ahead of the client
		return Verdict{}, LacksSlot
	}
	slot := client
	slot.First = l.next
	if l.contested > 0 && l.basis == confirmed {
		slot.From = l.from
	}
	v := t.submit(batch, slot, unknown)
	v.Claim.reused = l
	l.busy = len(v.Claim.records) > 0
	// A batch of the other process may have as many records, but other ones. That process may have skipped a
	// repeat that this one doesn't know, so even a batch that is in step can meet one.
	if l.contested > 0 && (!inStep || l.basis == confirmed && l.knownToBroker) && l.busy {
		v.Claim.taken = true
		v.Sure, v.Last = false, false
	}
	return v, LacksNothing
}

// ProducerState is what a partition's leader knows of a producer.
type ProducerState struct {
	Known bool // it has a batch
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
		if !state.Known || b.Epoch > state.Epoch || b.Epoch == state.Epoch && sequence.After(b.Next, state.Next) { // it has landed meanwhile
			state.Known, state.Epoch, state.Next = true, b.Epoch, b.Next
		}
	}
	l := t.reusedProducerOf(client)
	if l == nil || l.basis != assumed && l.basis != refuted {
		return
	}
	was := l.next
	if l.basis == refuted {
		was = 0
	}
	l.basis = confirmed
	l.from = state.From
	l.knownToBroker = state.Known
	l.foundSlotFull = false
	switch {
	case !state.Known && was != 0: // a broker may check the sequences of a producer that it does not list
	case !state.Known: // a broker then accepts any sequence
		l.next = client.First
	case state.Epoch == client.Epoch:
		l.next = state.Next
	case state.Epoch > client.Epoch || client.First != 0 || l.next != 0:
		l.basis = ended
	}
	if l.busy || was != 0 && sequence.After(was, l.next) { // another batch of the producer was decided on meanwhile
		l.basis = ended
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
	l := t.reusedProducerOf(client)
	switch {
	case l == nil:
	case l.basis == refuted:
		l.basis = ended
	case l.basis == assumed:
		l.basis = blind
		if l.next == 0 && !l.busy {
			l.next = client.First
		}
	}
}

// Borrowed reports whether the claim's slot belongs to a client's producer id. If a broker refuses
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
	l := c.reused
	if l == nil || c.Slot.First != l.next {
		return
	}
	if len(c.records) > 0 {
		l.busy, l.joined = false, joined{}
	}
	if size != 0 {
		l.begun = true
	}
	if c.taken && l.basis == assumed {
		l.foundSlotFull = true
	}
	switch {
	case size == unknownSize && l.basis == assumed:
		l.basis, l.contested = refuted, maxInFlight
	case size == unknownSize:
		l.basis = ended
	case size > 0:
		l.next = sequence.Add(l.next, int32(size))
		l.contested = max(0, l.contested-1)
	}
}

// SweepLoans forgets the reused producer ids that were last used before a time. It keeps a producer id if
// ids are pending in its next slot.
func (t *Table) SweepLoans(before int64) {
	for by, l := range t.reused {
		switch {
		case l.used >= before:
		case !l.busy:
			delete(t.reused, by)
		case l.basis == confirmed:
			l.basis = assumed
		}
	}
}
