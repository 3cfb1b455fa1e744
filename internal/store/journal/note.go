package journal

import (
	"encoding/binary"
	"unsafe"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/frame"
)

// Note is the journal's entry for a batch whose client may not have got a success yet. Only one goroutine
// may use it at a time. The methods that change a Note do nothing if it is nil.
type Note struct {
	*note
	of    *Journal
	chunk *frame.Chunk // holds the data
}

// Sent notes a batch that is about to be sent. Its bytes lie in chunk. They are copied only if that
// is not a chunk of the journal. If again is set, the next process sends the batch again. Sent
// returns nil if there is no room.
func (j *Journal) Sent(b *Batch, again bool, bytes []byte, chunk *frame.Chunk) *Note {
	return j.SentAt(b, Alone, again, bytes, chunk)
}

// SentAt is Sent for a batch at a position in a chain.
func (j *Journal) SentAt(b *Batch, at Position, again bool, bytes []byte, chunk *frame.Chunk) *Note {
	if j.hasFile.Load() && position(j.memory.all, bytes) >= 0 {
		chunk.Retain()
	} else {
		chunk = j.take(len(bytes))
		if chunk == nil {
			return nil
		}
		size := copy(chunk.Bytes(), bytes)
		bytes = chunk.Bytes()[:size]
	}
	n := j.prepare(b, bytes, chunk)
	if n != nil {
		n.Position = at
	}
	if again {
		n.publish(stateSend)
	} else {
		n.publish(stateWait)
	}
	return n
}

// Missed notes a batch whose client has missed the success. Only the client may send it again, so
// digests of its records are enough. Missed removes sent, the batch's earlier note, which may be
// nil. It returns nil if there is no room.
func (j *Journal) Missed(b *Batch, records []stamp.Record, sent *Note) *Note {
	defer sent.Remove()
	chunk := j.take(len(records) * (digestBytes + 1))
	if chunk == nil {
		return nil
	}
	data := chunk.Bytes()[:0]
	for _, r := range records {
		data = binary.NativeEndian.AppendUint64(data, r.Sum)
		data = binary.NativeEndian.AppendUint64(data, r.Key)
		data = binary.NativeEndian.AppendUint64(data, uint64(r.Time))
	}
	sum := checksum(data)
	for range records {
		data = append(data, byte(ReceiptOpen))
	}
	n := j.prepare(b, data, chunk)
	if n == nil {
		return nil
	}
	n.digestsSum = sum
	if sent != nil {
		n.order, n.Position = sent.order, sent.Position
	}
	n.publish(stateMissed)
	return n
}

// The first 1/frontShare of the memory has room for all digests.
const frontShare = 32

// Move moves the note's data towards the front of the file, if it is far from there. It returns the
// note to use from now on. Trim can release only the end of the file, so a note that stays for
// minutes must not lie there.
func (n *Note) Move() *Note {
	if n == nil || int64(n.data) < int64(noteAt(n.of.head.maxNotes))+n.of.cfg.Size/frontShare {
		return n
	}
	j := n.of
	chunk, err := j.memory.chunk(int(n.length))
	if err != nil {
		return n
	}
	if position(j.memory.all, chunk.Bytes()) > int(n.data) {
		chunk.Release()
		return n
	}
	size := copy(chunk.Bytes(), n.Bytes())
	moved := j.prepare(&n.Batch, chunk.Bytes()[:size], chunk)
	if moved == nil {
		return n
	}
	moved.order, moved.digestsSum, moved.Position = n.order, n.digestsSum, n.Position
	if offset, ok := n.Stored(); ok {
		moved.SetStored(offset)
	}
	moved.publish(n.state.Load())
	n.Remove()
	return moved
}

// take returns memory for the data of a note, nil if there is no room.
func (j *Journal) take(size int) *frame.Chunk {
	if err := j.ensureFile(); err != nil {
		j.report(err)
		return nil
	}
	chunk, err := j.memory.chunk(size)
	if err != nil {
		j.report(err)
	}
	return chunk
}

// prepare fills in an unused note, which takes over one reference to chunk. It returns nil if there
// is no room.
func (j *Journal) prepare(b *Batch, data []byte, chunk *frame.Chunk) *Note {
	n, order, err := j.unused()
	j.report(err)
	if err != nil {
		chunk.Release()
		return nil
	}
	n.chunk = chunk
	*n.note = note{order: order, data: uint64(position(j.memory.all, data)), length: uint64(len(data)), Batch: *b}
	return n
}

// publish makes a prepared note valid.
func (n *Note) publish(state uint32) {
	if n != nil {
		n.sum = n.checksum()
		n.state.Store(state)
	}
}

// stepNotes is the number of notes for which disk space is reserved at a time.
const stepNotes = 128

// unused returns a free note, and the next order number.
func (j *Journal) unused() (n *Note, order uint64, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.notes) == 0 {
		from, to := j.head.used, min(j.head.maxNotes, j.head.used+stepNotes)
		if from == to {
			return nil, 0, errFull
		}
		if err := fill(j.memory.file, noteAt(from), noteAt(to)); err != nil {
			return nil, 0, err
		}
		j.head.used = to
		for i := from; i < to; i++ {
			j.notes = append(j.notes, j.note(i))
		}
	}
	last := len(j.notes) - 1
	n, j.notes = j.notes[last], j.notes[:last]
	j.order++
	return n, j.order, nil
}

func (j *Journal) note(i uint64) *Note {
	return &Note{note: (*note)(unsafe.Pointer(&j.memory.all[noteAt(i)])), of: j}
}

// InFlight reports whether the note was made by Sent.
func (n *Note) InFlight() bool { return n.Sends() || n.state.Load() == stateWait }

// Bytes returns the batch of a note that is in flight. It is valid until Remove.
func (n *Note) Bytes() []byte { return n.of.memory.all[n.data:][:n.length:n.length] }

// Sends reports whether the next process has to send the batch again.
func (n *Note) Sends() bool { return n.state.Load() == stateSend }

// IsReadOnly reports whether there is a note, and its position has ReadOnly.
func (n *Note) IsReadOnly() bool { return n != nil && n.Position&ReadOnly != 0 }

// LeaveToClient records that only the client may send the batch again, not the next process.
func (n *Note) LeaveToClient() {
	if n != nil {
		n.state.CompareAndSwap(stateSend, stateWait)
	}
}

// SetStored notes that the batch is stored at this offset.
func (n *Note) SetStored(offset int64) {
	if n != nil {
		n.offset.Store(offset)
		n.stored.Store(offset ^ magic)
	}
}

// Stored returns what SetStored has noted.
func (n *Note) Stored() (offset int64, ok bool) {
	offset = n.offset.Load()
	return offset, n.stored.Load() == offset^magic
}

// SetPartly notes that some records of a missed batch are written into its slot without the others.
func (n *Note) SetPartly() {
	if n != nil {
		n.state.CompareAndSwap(stateMissed, statePartly)
	}
}

// Partly reports whether SetPartly was called.
func (n *Note) Partly() bool { return n.state.Load() == statePartly }

// parts returns the two parts of a missed batch's data.
func (n *Note) parts() (digests, open []byte) {
	data := n.Bytes()
	at := len(data) / (digestBytes + 1) * digestBytes
	return data[:at], data[at:]
}

// Records returns the records of a missed batch.
func (n *Note) Records() (records []stamp.Record) {
	word := binary.NativeEndian.Uint64
	for b, _ := n.parts(); len(b) > 0; b = b[digestBytes:] {
		records = append(records, stamp.Record{Sum: word(b), Key: word(b[8:]), Time: int64(word(b[16:]))})
	}
	return records
}

// Receipt is the state of the receipt for a record of a missed batch.
type Receipt byte

// The states. Earlier releases take ReceiptForProof for ReceiptUsed, which costs at most a duplicate.
const (
	ReceiptUsed     Receipt = 0
	ReceiptOpen     Receipt = 'o'
	ReceiptForProof Receipt = 'p' // it is open only for a retry with the same timestamp
)

// SetReceipt notes the state of the receipt for a record of a missed batch.
func (n *Note) SetReceipt(record int, state Receipt) {
	if n != nil {
		_, receipts := n.parts()
		receipts[record] = byte(state)
	}
}

// Receipt returns what SetReceipt has noted. Damage makes it ReceiptUsed.
func (n *Note) Receipt(record int) Receipt {
	_, receipts := n.parts()
	if state := Receipt(receipts[record]); state == ReceiptOpen || state == ReceiptForProof {
		return state
	}
	return ReceiptUsed
}

// Remove removes the note.
func (n *Note) Remove() {
	if n == nil {
		return
	}
	if n.state.Swap(stateFree) == stateFree {
		panic("journal: a note was removed twice")
	}
	n.chunk.Release()
	n.of.mu.Lock()
	n.of.notes = append(n.of.notes, n)
	n.of.mu.Unlock()
}
