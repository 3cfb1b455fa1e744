// Package receipts is the table around the core dedup/stamp. It holds the open copies of all clients, and
// their lock. It does not depend on sessions.
//
// If a batch's outcome is unknown, slot.go finds it out: it writes into the batch's slot, and reads what the
// slot holds. notes.go keeps the journal up to date. After a kill, recover.go sends the journal's batches
// again.
package receipts

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/report/retries"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/upstream"
)

const unknownOffset = -1

// Config holds the settings of a Table.
type Config struct {
	TTL     time.Duration    // how long a copy stays open
	Memory  int64            // bytes for open copies, and for their attempts
	GiveUp  time.Duration    // how long an unanswered batch is sent again
	Journal *journal.Journal // nil for none
	Dialer  *upstream.Dialer // Recover tells it about the previous process's batches; nil for none
	Log     *zap.Logger
}

// Table holds the open copies of all clients, and wakes the sessions that wait for a change. It is safe for
// concurrent use. While no copy is open, a batch only has to read one counter.
type Table struct {
	cfg  Config
	seed uint64 // for the digests of records

	activeCount    atomic.Int64  // open copies, plus the entries in disconnecting
	timesForgotten atomic.Uint64 // see TimesForgotten
	isResending    atomic.Bool   // resending is not empty

	mu            sync.Mutex
	table         *stamp.Table
	disconnecting map[string]int      // for each Place.Client, the closed connections whose copies are not all open yet
	finishing     map[stamp.Place]int // how many copies a writer is sending again; see BeginFinish
	resending     map[stamp.Place]int // for each partition, the clients whose recovered batches are sent again; see Resending
	changed       chan struct{}       // closed at the next change
	notes         map[*stamp.Copy]*journal.Note
	locations     map[*stamp.Copy]Location // only for copies that a writer has sent

	Watch retries.Watch // notices the retries that are stored twice
}

// Batch is a stamped batch. Its owner must not pass it to two calls at the same time.
type Batch struct {
	stamp.Batch
	Records  []stamp.Record // the records that were sent; nil if nobody needed them
	AtLeader bool           // see StoredAtLeader

	topic Topic
	note  *journal.Note // its entry in the journal while it is in flight; nil if it has none
}

// New returns a table without open copies.
func New(cfg Config) *Table {
	r := &Table{
		cfg: cfg, seed: rand.Uint64(),
		table: stamp.NewTable(), changed: make(chan struct{}), disconnecting: make(map[string]int), finishing: make(map[stamp.Place]int),
		notes: make(map[*stamp.Copy]*journal.Note), locations: make(map[*stamp.Copy]Location),
	}
	if cfg.Journal != nil {
		r.seed = cfg.Journal.Seed()
	}
	return r
}

// TimesForgotten returns how often copies were forgotten although their clients may still retry them.
func (r *Table) TimesForgotten() uint64 { return r.timesForgotten.Load() }

// OpenCopies returns the number of open copies.
func (r *Table) OpenCopies() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.table.Len()
}

// change calls f under the lock. It then updates the journal, and wakes all sessions that wait for a change.
func (r *Table) change(f func(*stamp.Table)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.table)
	r.syncChanged()
	r.activeCount.Store(int64(r.table.Len() + len(r.disconnecting)))
	close(r.changed)
	r.changed = make(chan struct{})
}

// Empty reports whether no copy is open or about to be opened. Then no batch can be a retry.
func (r *Table) Empty() bool { return r.activeCount.Load() == 0 }

// MayHaveRetries reports whether a client's next batch for a partition may be a retry.
func (r *Table) MayHaveRetries(at stamp.Place) bool {
	if r.Empty() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.disconnecting[at.Client] > 0 || r.table.Knows(at)
}

// Submit asks the core about a batch. changed is closed when the core may decide differently.
func (r *Table) Submit(q stamp.Question) (v stamp.Verdict, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.disconnecting[q.Client] > 0 || r.finishing[q.Place] > 0 && !q.Gone {
		return stamp.Verdict{Kind: stamp.Wait}, r.changed
	}
	v = r.table.Submit(q)
	r.syncChanged()
	if v.Kind == stamp.LeaveOut {
		r.Watch.NoteClaimed(v.Claims)
	}
	return v, r.changed
}

// Compare returns how much a batch looks like a retry. It changes nothing.
func (r *Table) Compare(at stamp.Place, batch []stamp.Record) stamp.Likeness {
	r.mu.Lock()
	defer r.mu.Unlock()
	likeness := r.table.Compare(at, batch)
	if r.disconnecting[at.Client] > 0 {
		return max(likeness, stamp.Alike)
	}
	return likeness
}

// StatesOf returns the state of each copy.
func (r *Table) StatesOf(copies []*stamp.Copy) (states []stamp.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range copies {
		states = append(states, c.State)
	}
	return states
}

// BeginDisconnect records that a client's connection has ended. Its open copies are not known yet, so the
// client's batches wait until EndDisconnect is called.
func (r *Table) BeginDisconnect(client string) {
	r.change(func(*stamp.Table) { r.disconnecting[client]++ })
}

// EndDisconnect records that all copies of the connection are open now.
func (r *Table) EndDisconnect(client string) {
	r.change(func(*stamp.Table) {
		r.disconnecting[client]--
		if r.disconnecting[client] == 0 {
			delete(r.disconnecting, client)
		}
	})
}

// PendingChange returns nil if the records of all open copies of a place are known. Otherwise it returns a
// channel that is closed at the next change.
func (r *Table) PendingChange(at stamp.Place) (changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.disconnecting[at.Client] == 0 && !r.table.Unread(at) {
		return nil
	}
	return r.changed
}

// Replace ends the receipts for older values of a batch's record keys. It is for a batch that is not passed to
// Submit.
func (r *Table) Replace(at stamp.Place, batch []stamp.Record) {
	r.change(func(t *stamp.Table) { t.Replace(at, batch) })
}

// Acknowledge ends the receipts for older values of a batch's record keys. The batch is stored at offset.
func (r *Table) Acknowledge(at stamp.Place, batch []stamp.Record, offset int64, claims ...stamp.Claim) {
	r.change(func(t *stamp.Table) { t.Acknowledge(at, batch, offset, claims...) })
}

// RecordOutcome records a batch's state after the broker's response, or after its connection broke.
func (r *Table) RecordOutcome(b *Batch, state stamp.State, offset int64) {
	if b.Copy != nil {
		r.change(func(t *stamp.Table) { t.Answer(&b.Batch, state, offset) })
		return
	}
	b.State, b.Offset = state, offset
	if state == stamp.Stored {
		b.note.SetStored(offset)
	}
}

// StoredAtLeader records that only the leader may have a batch. A search for it begins at an offset.
func (r *Table) StoredAtLeader(b *Batch, from int64) {
	r.RecordOutcome(b, stamp.Taken, from)
	b.AtLeader = true
	if b.Copy != nil {
		r.Finished(b.Copy, stamp.Taken, from)
	}
}

// Refused records that a batch is surely not stored.
func (r *Table) Refused(b *Batch) {
	r.change(func(t *stamp.Table) { t.Refuse(&b.Batch) })
	b.forget()
}

// Deleted records that a copy was stored, and is not in the log any more.
func (r *Table) Deleted(c *stamp.Copy) {
	r.change(func(t *stamp.Table) { t.Close(c) })
}

// UndoIfDeleted reports whether a claimed record lies before the start of its log. It then gives back all claims, and ends the
// copies of such records. A copy ends as a whole, so that its retry is stored in its order.
func (r *Table) UndoIfDeleted(claims []stamp.Claim, logStart int64) (isAny bool) {
	isDeleted := func(c stamp.Claim) bool { return c.Copy != nil && c.Offset() >= 0 && c.Offset() < logStart }
	r.mu.Lock()
	isAny = slices.ContainsFunc(claims, isDeleted)
	r.mu.Unlock()
	if isAny {
		r.change(func(t *stamp.Table) {
			t.Return(claims)
			for _, c := range claims {
				if isDeleted(c) {
					t.Close(c.Copy)
				}
			}
		})
	}
	return isAny
}

// Unread is a copy whose records still have to be read from its batch.
type Unread struct {
	copy    *stamp.Copy
	records []stamp.Record // nil unless they are known already
	topic   Topic
	note    *journal.Note
}

// Missed records that a batch's client surely gets no success for it. If that opens a copy, the
// caller must pass u to Read.
func (r *Table) Missed(b *Batch) (u Unread, opened bool) {
	if !b.Sent && b.Claims == nil {
		return u, false
	}
	b.note.LeaveToClient()
	r.change(func(t *stamp.Table) { opened = t.Miss(&b.Batch, time.Now().UnixMilli()) })
	u = Unread{b.Copy, b.Records, b.topic, b.note}
	b.Claims, b.note = nil, nil
	return u, opened
}

// Read decodes a batch, and sets the records of its copy. That may take a while, so the caller should hold no
// lock. If the batch can't be decoded, its retry will not be recognised.
func (r *Table) Read(u Unread, batch []byte) {
	if u.records == nil {
		var err error
		u.records, err = r.Digest(batch)
		if err != nil {
			r.timesForgotten.Add(1)
			notice.ReceiptUndecodable.Log(r.cfg.Log, zap.Error(err))
		}
	}
	r.change(func(t *stamp.Table) {
		c := u.copy
		t.Read(c, u.records)
		// The next process would write into a slot that may only be read, unless the note forbids that.
		if c.Gone() || c.Searches >= MaxSearches && !u.note.IsReadOnly() {
			u.note.Remove()
		} else if r.cfg.Journal != nil {
			entry := journalEntry(c.Place, u.topic, c.Slot, c.Since())
			r.notes[c] = r.cfg.Journal.Missed(&entry, u.records, u.note)
		}
	})
}

// Digest returns the digests of a batch's records.
func (r *Table) Digest(batch []byte) ([]stamp.Record, error) {
	decoded, err := records.Decode(batch)
	if err != nil {
		return nil, err
	}
	return r.DigestsOf(decoded), nil
}

// DigestsOf is Digest for a batch that is decoded already.
func (r *Table) DigestsOf(batch *records.Batch) []stamp.Record { return batch.Digests(r.seed) }

// Delivered records that the client has a batch's success, as far as anyone can know. It ends the receipts
// that the batch has claimed.
func (r *Table) Delivered(b *Batch) {
	b.forget()
	if b.Claims != nil {
		r.Watch.NoteRecognised(b.Claims)
		r.change(func(t *stamp.Table) { t.End(b.Claims) })
	}
}

// Offset returns the offset of a batch's first record, if its records have consecutive offsets. Otherwise it
// returns −1. The records that have claimed a receipt are at the offsets of their copies. The others start at
// restOffset.
func (r *Table) Offset(claims []stamp.Claim, restOffset int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	base := int64(unknownOffset)
	for at, c := range claims {
		offset := restOffset
		if c.Copy == nil {
			restOffset++
		} else {
			offset = c.Offset()
			if offset < 0 {
				return unknownOffset
			}
		}
		if here := offset - int64(at); at == 0 {
			base = here
		} else if here != base {
			return unknownOffset
		}
	}
	return base
}

// Undo gives back the receipts that a verdict has claimed. If c is not nil, it also records that nothing was
// written into c's slot.
func (r *Table) Undo(claims []stamp.Claim, c *stamp.Copy) {
	r.change(func(t *stamp.Table) {
		t.Return(claims)
		if c != nil {
			t.Abandon(c)
		}
	})
}

// KeepAttempt keeps the bytes of a batch that has got no response, and has the records of c; see stamp.Table.KeepAttempt.
func (r *Table) KeepAttempt(c *stamp.Copy, batch []byte) {
	r.change(func(t *stamp.Table) { t.KeepAttempt(c, batch, time.Now().UnixMilli(), r.limit()) })
}

// limit returns Config.Memory in the core's unit.
func (r *Table) limit() int { return int(r.cfg.Memory / stamp.RecordBytes) }

// Sweep ends receipts that are too old, and the oldest ones if there are too many.
func (r *Table) Sweep(now time.Time) {
	expired := now.Add(-r.cfg.TTL).UnixMilli()
	r.Watch.Sweep(expired, now.UnixMilli())
	r.change(func(t *stamp.Table) {
		t.SweepAttempts(now.Add(-r.cfg.GiveUp).UnixMilli(), r.limit())
		early := t.Sweep(expired, r.limit())
		if early > 0 {
			r.timesForgotten.Add(1)
			notice.TooManyReceipts.Log(r.cfg.Log, zap.Int("forgotten", early))
		}
	})
}
