package referee

import (
	"iter"

	"github.com/oncegate/oncegate/internal/audit"
)

// recordState is what the history and the log say about one record.
type recordState struct {
	sent, acked, failed bool
	copies              int32
	first               audit.Place // the first copy, if there is one
	answer              answer      // the first answer, if acked
	content             *content    // nil if the value is the record's name, and so unique
}

// answer is a place that an acknowledgement named.
type answer struct {
	place audit.Place
	found bool // the log holds a copy there
}

// Sequence numbers are mostly dense, so the states are kept in chunks.
const (
	chunkBits = 9
	chunkMask = 1<<chunkBits - 1
)

// client holds the states of one client's records.
type client struct {
	chunks map[int64]*[1 << chunkBits]recordState
	more   map[int64][]answer // second and later answers, by sequence number
}

func (c *Checker) client(r Record) *client {
	cl := c.clients[r.Client]
	if cl == nil {
		cl = &client{chunks: make(map[int64]*[1 << chunkBits]recordState), more: make(map[int64][]answer)}
		c.clients[r.Client] = cl
	}
	return cl
}

// recordState finds or makes the entry of a record.
func (c *Checker) recordState(r Record) *recordState {
	cl := c.client(r)
	chunk := cl.chunks[r.Seq>>chunkBits]
	if chunk == nil {
		chunk = new([1 << chunkBits]recordState)
		cl.chunks[r.Seq>>chunkBits] = chunk
	}
	return &chunk[r.Seq&chunkMask]
}

// answers returns all places that acknowledgements of a record named.
func (cl *client) answers(f *recordState, seq int64) iter.Seq[*answer] {
	return func(yield func(*answer) bool) {
		if f.acked && !yield(&f.answer) {
			return
		}
		more := cl.more[seq]
		for i := range more {
			if !yield(&more[i]) {
				return
			}
		}
	}
}
