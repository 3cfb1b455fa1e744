// Package receipts follows what becomes of stamped batches. It knows no session.
//
// receipts.go connects the pure core dedup/stamp with the proxy. If a batch's outcome is unknown,
// slot.go finds it out: it writes into the batch's slot, and reads what is there. notes.go keeps
// the journal up to date, and recover.go sends again what a killed process has left in it.
package receipts

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/retries"
	"github.com/oncegate/oncegate/upstream"
)

const unknownOffset = -1

// Config holds the settings of Receipts.
type Config struct {
	TTL     time.Duration    // how long a copy stays open
	Memory  int64            // bytes for open copies
	GiveUp  time.Duration    // how long an unanswered batch is sent again
	Journal *journal.Journal // nil for none
	Dialer  *upstream.Dialer // is told what an earlier process has left; nil for none
	Log     *zap.Logger
}

// Table holds the open copies of all clients, and wakes those that wait for one. It is safe for
// concurrent use. If no copies are open, it costs a batch only a look at a counter.
type Table struct {
	cfg  Config
	seed uint64 // for the digests of records

	activeCount    atomic.Int64  // number of open copies, plus connections whose end is being recorded
	timesForgotten atomic.Uint64 // see Lapses

	mu            sync.Mutex
	table         *stamp.Table
	disconnecting map[string]int // connections whose end is being recorded, by Place.Client
	changed       chan struct{}  // closed at the next change
	notes         map[*stamp.Copy]*journal.Note

	//lint:ignore U1000 retries.Of reads it
	ofRetries
}

//lint:ignore U1000 it is embedded
type ofRetries = retries.Holder

// Batch is a stamped batch. Its owner must not pass it to two calls at the same time.
type Batch struct {
	stamp.Batch
	Records []stamp.Record // the records that were sent; nil if nobody needed them

	topic Topic
	note  *journal.Note // while it is in flight; nil without one
}

// New returns Receipts without open copies.
func New(cfg Config) *Table {
	r := &Table{
		cfg: cfg, seed: rand.Uint64(),
		table: stamp.NewTable(), changed: make(chan struct{}), disconnecting: make(map[string]int), notes: make(map[*stamp.Copy]*journal.Note),
	}
	if cfg.Journal != nil {
		r.seed = cfg.Journal.Seed()
	}
	return r
}

// TimesForgotten returns how often copies were given up although their clients may still send them again.
func (r *Table) TimesForgotten() uint64 { return r.timesForgotten.Load() }

// Open returns the number of open copies.
func (r *Table) Open() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.table.Len()
}

// change runs f with the table, and wakes all that wait for a change.
func (r *Table) change(f func(*stamp.Table)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.table)
	r.syncChanged()
	r.activeCount.Store(int64(r.table.Len() + len(r.disconnecting)))
	close(r.changed)
	r.changed = make(chan struct{})
}

// Empty reports whether no batch at all can be a retry.
func (r *Table) Empty() bool { return r.activeCount.Load() == 0 }

// MayHaveRetries reports whether a batch of the place may be a retry.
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
	if r.disconnecting[q.Client] > 0 {
		return stamp.Verdict{Kind: stamp.Wait}, r.changed
	}
	v = r.table.Submit(q)
	r.syncChanged()
	return v, r.changed
}

// BeginDisconnect records that a client's connection has ended. Until Ended is called, nobody knows which
// copies the connection leaves open.
func (r *Table) BeginDisconnect(client string) {
	r.change(func(*stamp.Table) { r.disconnecting[client]++ })
}

// EndDisconnect records that all copies of the connection are open now.
func (r *Table) EndDisconnect(client string) {
	r.change(func(*stamp.Table) {
		if r.disconnecting[client]--; r.disconnecting[client] == 0 {
			delete(r.disconnecting, client)
		}
	})
}

// PendingChange returns nil if all open records of a place are known. Otherwise the channel is closed
// at the next change.
func (r *Table) PendingChange(at stamp.Place) (changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.disconnecting[at.Client] == 0 && !r.table.Unread(at) {
		return nil
	}
	return r.changed
}

// Replace ends the receipts for older values of the keys in a batch that is not submitted.
func (r *Table) Replace(at stamp.Place, batch []stamp.Record) {
	r.change(func(t *stamp.Table) { t.Replace(at, batch) })
}

// Acknowledge ends the receipts for older values of the keys in a batch that is stored at offset.
func (r *Table) Acknowledge(at stamp.Place, batch []stamp.Record, offset int64, claims ...stamp.Claim) {
	r.change(func(t *stamp.Table) { t.Acknowledge(at, batch, offset, claims...) })
}

// RecordOutcome records a broker's answer for a batch, or that its connection broke.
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

// Refused records that a batch is surely not stored.
func (r *Table) Refused(b *Batch) {
	r.change(func(t *stamp.Table) { t.Refuse(&b.Batch) })
	b.forget()
}

// Deleted records that a copy was stored, and is not in the log any more.
func (r *Table) Deleted(c *stamp.Copy) {
	r.change(func(t *stamp.Table) { t.Close(c) })
}

// Unread is a copy whose records still have to be read from its batch.
type Unread struct {
	copy    *stamp.Copy
	records []stamp.Record // if they are known already
	topic   Topic
	note    *journal.Note
}

// Missed records that a batch's client surely gets no success for it. If that opens a copy, the
// caller must pass u to Read.
func (r *Table) Missed(b *Batch) (u Unread, opened bool) {
	if !b.Sent && b.Claims == nil {
		return u, false
	}
	b.note.Wait()
	r.change(func(t *stamp.Table) { opened = t.Miss(&b.Batch, time.Now().UnixMilli()) })
	u = Unread{b.Copy, b.Records, b.topic, b.note}
	b.Claims, b.note = nil, nil
	return u, opened
}

// Read sets the records of a copy. It may take a while, so the caller should hold no lock. If the
// batch can't be decoded, its retry will not be recognised.
func (r *Table) Read(u Unread, batch []byte) {
	if u.records == nil {
		var err error
		if u.records, err = r.Digest(batch); err != nil {
			r.timesForgotten.Add(1)
			r.cfg.Log.Warn("can't decode a batch that its client may send again; it would then be stored twice", zap.Error(err))
		}
	}
	r.change(func(t *stamp.Table) {
		c := u.copy
		t.Read(c, u.records)
		// The next process would write into the copy's slot. That is wrong if it may only be searched for.
		if c.Gone() || c.Searches >= MaxSearches {
			u.note.Remove()
		} else if r.cfg.Journal != nil {
			about := journalEntry(c.Place, u.topic, c.Slot, c.Since())
			r.notes[c] = r.cfg.Journal.Missed(&about, u.records, u.note)
		}
	})
}

// Digest returns the digests of a batch's records.
func (r *Table) Digest(batch []byte) ([]stamp.Record, error) {
	decoded, err := records.Decode(batch)
	if err != nil {
		return nil, err
	}
	return decoded.Digests(r.seed), nil
}

// Delivered ends the receipts that paid for a success: the client has it, as far as anyone can know.
func (r *Table) Delivered(b *Batch) {
	b.forget()
	if b.Claims != nil {
		retries.Of(r).NoteRecognised(b.Claims)
		r.change(func(t *stamp.Table) { t.End(b.Claims) })
	}
}

// Offset returns the offset of a batch's first record if all of its records follow each other
// in the log, else −1. The claimed records are at their copies' offsets. The others were
// stored from rest on.
func (r *Table) Offset(claims []stamp.Claim, rest int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	base := int64(unknownOffset)
	for at, c := range claims {
		offset := rest
		if c.Copy == nil {
			rest++
		} else if offset = c.Offset(); offset < 0 {
			return unknownOffset
		}
		if here := offset - int64(at); at == 0 {
			base = here
		} else if here != base {
			return unknownOffset
		}
	}
	return base
}

// Undo gives back the claims of a verdict. If c is not nil, it also records that nothing was
// written into c's slot.
func (r *Table) Undo(claims []stamp.Claim, c *stamp.Copy) {
	r.change(func(t *stamp.Table) {
		t.Return(claims)
		if c != nil {
			t.Abandon(c)
		}
	})
}

// recordBytes is the memory that an open record takes, with its share of the maps.
const recordBytes = 200

// Sweep ends receipts that are too old, and the oldest ones if there are too many.
func (r *Table) Sweep(now time.Time) {
	expired := now.Add(-r.cfg.TTL).UnixMilli()
	retries.Of(r).Sweep(expired, now.UnixMilli())
	r.change(func(t *stamp.Table) {
		if early := t.Sweep(expired, int(r.cfg.Memory/recordBytes)); early > 0 {
			r.timesForgotten.Add(1)
			r.cfg.Log.Warn("forgot batches that clients may still send again, because there are too many; such a retry is stored twice; raise MEMORY_BUDGET_BYTES", zap.Int("forgotten", early))
		}
	})
}
