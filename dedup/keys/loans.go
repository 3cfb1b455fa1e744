package keys

import "github.com/oncegate/oncegate/internal/sequence"

// If keys are only in memory, a kill loses them all, and nobody knows the slots of the batches in
// flight. An idempotent producer's retry would be stored twice, though Kafka alone recognises it.
// So such a producer lends its own id: its records go into the next slot of that id. A new process
// finds this slot by asking the broker, and a late copy can't land anywhere else.
//
// Until one of its records is left out, the producer's batches keep their own sequences. They are
// in step, and the broker recognises their retries by itself. After that the broker's sequences
// lag behind the producer's. They are never ahead. So if the broker has a sequence, the producer's
// record with that sequence is stored, or another record of the same batch in its place.

// Lack is what is missing before the table can decide on a batch.
type Lack uint8

const (
	LacksNothing Lack = iota
	LacksState        // the caller must ask the broker about the producer, and call Told or NotTold
	LacksSlot         // the producer's id can't be used; the caller must call Submit with a slot of its own
)

type lender struct {
	topic      [16]byte
	partition  int32
	producerID int64
}

func lenderOf(s Slot) lender { return lender{s.Topic, s.Partition, s.ProducerID} }

// loan is what is known of a producer's own id in a partition.
type loan struct {
	epoch int16
	next  int32 // the first sequence of its next slot
	basis basis
	named bool   // when the broker told, it knew the producer
	met   bool   // a slot was full already, so another process may have left out records
	begun bool   // one of its slots is filled, or may be
	busy  bool   // keys are pending in that slot
	doubt int    // how many of the next slots another process may still fill
	from  int64  // if so, not before this offset
	link  uint64 // the connection over which the last batch came
	used  int64  // on the caller's clock

	joined joined // what is pending in the next slot, if that is a joined batch
}

// mostInFlight is how many batches of an idempotent producer another process may still have.
const mostInFlight = 5

// basis says how the next slot of a loan is known.
type basis uint8

const (
	assumed basis = iota // from what this process has written; the broker may have more
	blind                // the same, and the broker does not tell
	told                 // from the broker
	refuted              // what was assumed is wrong, so the broker must be asked
	ended                // it is not known, and the id is not used again in this epoch
)

// loanOf returns the loan for a batch with the producer's own stamp. It returns nil if the producer
// has begun a new epoch since.
func (t *Table) loanOf(own Slot) *loan {
	l := t.loans[lenderOf(own)]
	switch {
	case l == nil || own.Epoch > l.epoch:
		if t.loans == nil {
			t.loans = make(map[lender]*loan)
		}
		l = &loan{epoch: own.Epoch, doubt: mostInFlight}
		t.loans[lenderOf(own)] = l
	case own.Epoch < l.epoch:
		return nil
	}
	return l
}

// Borrow is Submit for a batch of an idempotent producer. own is the batch's own stamp. The earlier
// batches of the producer must be stored. link names the client's connection, and now is the time
// on the caller's clock.
func (t *Table) Borrow(batch []Record, own Slot, link uint64, now int64) (Verdict, Lack) {
	return t.LookUp(batch).Borrow(own, link, now)
}

// borrow is Borrow for a batch that is not refused. unknown is as in submit.
func (t *Table) borrow(batch []Record, own Slot, link uint64, now int64, unknown bool) (Verdict, Lack) {
	fresh := t.freshIn(batch, unknown)
	if fresh == 0 {
		return t.submit(batch, own, unknown), LacksNothing
	}
	l := t.loanOf(own)
	if l == nil {
		return Verdict{}, LacksSlot
	}
	if l.link != link { // the producer may have written through another process meanwhile
		l.link, l.doubt = link, mostInFlight
		if l.basis == told {
			l.basis = assumed
		}
	}
	l.used = now
	if l.basis == told && !l.named && !l.begun && !l.busy { // the broker still accepts any sequence
		l.next = own.First
	}
	inStep := fresh == len(batch) && own.First == l.next
	brokerNext := sequence.Add(l.next, int32(fresh))
	clientNext := sequence.Add(own.First, int32(len(batch)))
	switch {
	case l.busy, l.basis == ended:
		return Verdict{}, LacksSlot
	case l.basis == refuted, l.basis == assumed && (!inStep || l.met):
		return Verdict{}, LacksState
	case inStep:
	case l.basis == blind, sequence.After(brokerNext, clientNext): // the broker would be ahead of the client
		return Verdict{}, LacksSlot
	}
	slot := own
	slot.First = l.next
	if l.doubt > 0 && l.basis == told {
		slot.From = l.from
	}
	v := t.submit(batch, slot, unknown)
	v.Claim.loan = l
	l.busy = len(v.Claim.records) > 0
	// A batch of the other process may have as many records, but other ones. That process may have left out a
	// repeat that this one doesn't know, so even a batch that is in step can meet one.
	if l.doubt > 0 && (!inStep || l.basis == told && l.named) && l.busy {
		v.Claim.taken = true
		v.Sure, v.Last = false, false
	}
	return v, LacksNothing
}

// ProducerState is what a partition has of a producer.
type ProducerState struct {
	Known bool // it has a batch
	Epoch int16
	Next  int32 // the sequence behind its last batch
	From  int64 // its next batch can't lie before this offset
	// Batches are its last ones, oldest first. They were read from the log after the rest was asked.
	Batches []Logged
}

// Logged is a batch in the log.
type Logged struct {
	Epoch   int16
	Next    int32    // the sequence behind it
	Offset  int64    // −1 if compaction has removed some of its records
	Records []Record // keys of sequences are made from the stamp in the log
}

// Told records what the broker has of the producer of a batch for which Borrow lacks the state.
// The keys of its last batches count as stored.
func (t *Table) Told(own Slot, state ProducerState) {
	for _, b := range state.Batches {
		t.learn(own, b.Records, b.Offset)
		if !state.Known || b.Epoch > state.Epoch || b.Epoch == state.Epoch && sequence.After(b.Next, state.Next) { // it has landed meanwhile
			state.Known, state.Epoch, state.Next = true, b.Epoch, b.Next
		}
	}
	l := t.loanOf(own)
	if l == nil || l.basis != assumed && l.basis != refuted {
		return
	}
	was := l.next
	if l.basis == refuted {
		was = 0
	}
	l.basis = told
	l.from = state.From
	l.named = state.Known
	l.met = false
	switch {
	case !state.Known && was != 0: // a broker may check the sequences of a producer that it does not name
	case !state.Known: // a broker then accepts any sequence
		l.next = own.First
	case state.Epoch == own.Epoch:
		l.next = state.Next
	case state.Epoch > own.Epoch || own.First != 0 || l.next != 0:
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
			t.add(&in, &r, behind(offset, rank))
		}
	}
}

// NotTold records that the broker will never tell what Borrow lacks. Batches that are in step
// still keep their stamps.
func (t *Table) NotTold(own Slot) {
	l := t.loanOf(own)
	switch {
	case l == nil:
	case l.basis == refuted:
		l.basis = ended
	case l.basis == assumed:
		l.basis = blind
		if l.next == 0 && !l.busy {
			l.next = own.First
		}
	}
}

// Borrowed reports whether the claim's slot belongs to a client's producer id. If a broker refuses
// the sequence or epoch of such a slot, and the log has nothing there, it can never be filled.
func (c *Claim) Borrowed() bool { return c.loan != nil }

// LiesAt records the offset of a broker's success for the claim's slot.
func (c *Claim) LiesAt(offset int64) {
	if c.loan != nil && offset >= 0 && offset < c.Slot.From {
		c.loan.met = true
	}
}

// unknownSize is given to Claim.end if nobody knows how many records the slot holds.
const unknownSize = -1

// end records that a claim is over, and how many records its slot holds.
func (c *Claim) end(size int) {
	c.over = true
	l := c.loan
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
		l.met = true
	}
	switch {
	case size == unknownSize && l.basis == assumed:
		l.basis, l.doubt = refuted, mostInFlight
	case size == unknownSize:
		l.basis = ended
	case size > 0:
		l.next = sequence.Add(l.next, int32(size))
		l.doubt = max(0, l.doubt-1)
	}
}

// SweepLoans forgets the producers that were last used before a time. If keys are pending in a
// producer's next slot, it is remembered that the slot is in use.
func (t *Table) SweepLoans(before int64) {
	for by, l := range t.loans {
		switch {
		case l.used >= before:
		case !l.busy:
			delete(t.loans, by)
		case l.basis == told:
			l.basis = assumed
		}
	}
}
