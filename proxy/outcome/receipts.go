package proxy

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/records"
)

// receipts connects the pure core dedup/stamp with the proxy: it holds the lock, wakes those
// that wait, and writes the journal. If no copies are open, it costs a batch only a look at a
// counter.
type receipts struct {
	seed    uint64 // for the digests of records
	ttl     time.Duration
	limit   int // how many records are remembered
	journal *journal.Journal
	log     *zap.Logger

	busy atomic.Int64 // number of open copies, plus connections whose end is being recorded

	mu      sync.Mutex
	table   *stamp.Table
	ending  map[string]int // connections whose end is being recorded, by Place.Client
	changed chan struct{}  // closed at the next change
	intents map[*stamp.Copy]*journal.Intent
}

// mostSearches is how often the log is searched for a copy before Oncegate gives up.
const mostSearches = 50

// heard returns what is known of a copy.
func (r *receipts) heard(c *stamp.Copy) (stamp.State, int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return c.State, c.Offset
}

// searchedInVain counts a failed search, and reports whether Oncegate should give up.
func (r *receipts) searchedInVain(c *stamp.Copy) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.Searches++
	return c.Searches >= mostSearches
}

// recordBytes is the memory that an open record takes, with its share of the maps.
const recordBytes = 200

func newReceipts(cfg *Config) *receipts {
	r := &receipts{
		seed: rand.Uint64(), ttl: cfg.InDoubtTTL, limit: int(cfg.MemoryBudget / 4 / recordBytes), journal: cfg.Journal, log: cfg.Log,
		table: stamp.NewTable(), changed: make(chan struct{}), ending: make(map[string]int), intents: make(map[*stamp.Copy]*journal.Intent),
	}
	if r.journal != nil {
		r.seed = r.journal.Seed()
	}
	return r
}

// open returns the number of open copies.
func (r *receipts) open() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.table.Len()
}

// change runs f with the table, and wakes all that wait for a change.
func (r *receipts) change(f func(*stamp.Table)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.table)
	r.noteEnded()
	r.busy.Store(int64(r.table.Len() + len(r.ending)))
	close(r.changed)
	r.changed = make(chan struct{})
}

// knows reports whether a batch of the place may be a retry.
func (r *receipts) knows(at stamp.Place) bool {
	if r.busy.Load() == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ending[at.Client] > 0 || r.table.Knows(at)
}

// submit asks the core about a batch. changed is closed when the core may decide differently.
func (r *receipts) submit(q stamp.Question) (v stamp.Verdict, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ending[q.Client] > 0 {
		if q.Gone {
			return stamp.Verdict{Kind: stamp.Drop}, r.changed
		}
		return stamp.Verdict{Kind: stamp.Wait}, r.changed
	}
	v = r.table.Submit(q)
	r.noteEnded()
	if v.Kind == stamp.Fill && !v.Whole { // the slot may soon hold only some of the records
		var n notes
		r.noteLeft(v.Copy, &n)
		r.note(&n)
	}
	return v, r.changed
}

// noteEnded removes receipts that have ended from the journal. After a restart they would pay
// for another success. mu is held.
func (r *receipts) noteEnded() {
	var n notes
	for _, c := range r.table.Ended() {
		if r.noteLeft(c, &n); c.Gone() {
			delete(r.intents, c)
		}
	}
	r.note(&n)
}

// noteLeft notes which records of a copy are still open; mu is held.
func (r *receipts) noteLeft(c *stamp.Copy, n *notes) {
	in := r.intents[c]
	if in == nil {
		return
	}
	left, any := c.Left()
	if !any {
		n.forget(in)
		return
	}
	again := *in
	again.Records, again.Partly = left, c.Partly()
	r.intents[c] = &again
	n.intents = append(n.intents, &again)
	if c.State == stamp.Stored {
		offset := c.Offset
		if !c.Complete() {
			offset = unknownOffset
		}
		n.outcomes = append(n.outcomes, journal.Outcome{ID: in.ID, Offset: offset})
	}
}

// noteClaims calls noteLeft for the copies that were claimed; mu is held.
func (r *receipts) noteClaims(claims []stamp.Claim, n *notes) {
	for i, c := range claims {
		if i == 0 || claims[i-1].Copy != c.Copy {
			r.noteLeft(c.Copy, n)
		}
	}
}

// begins records that a client's connection has ended, and that clientEnds is about to run.
// Until ended is called, nobody knows which copies the connection leaves open.
func (r *receipts) begins(client string) {
	r.change(func(*stamp.Table) { r.ending[client]++ })
}

func (r *receipts) ended(client string) {
	r.change(func(*stamp.Table) {
		if r.ending[client]--; r.ending[client] == 0 {
			delete(r.ending, client)
		}
	})
}

// recorded returns nil if no connection of the client has its end recorded just now. Otherwise the
// channel is closed at the next change.
func (r *receipts) recorded(client string) (changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ending[client] == 0 {
		return nil
	}
	return r.changed
}

// answered records a broker's answer for a batch, or that its connection broke. The session's
// mu is held.
func (r *receipts) answered(st *stamped, state stamp.State, offset int64) {
	if st.Copy == nil {
		st.State, st.Offset = state, offset
		return
	}
	r.change(func(t *stamp.Table) { t.Answer(&st.Batch, state, offset) })
	if in := st.intent; in != nil && state == stamp.Stored {
		r.note(&notes{outcomes: []journal.Outcome{{ID: in.ID, Offset: offset}}})
	}
}

// refused records that a batch is surely not stored. The session's mu is held.
func (r *receipts) refused(st *stamped) {
	r.change(func(t *stamp.Table) { t.Refuse(&st.Batch) })
	if st.intent != nil && st.Copy == nil { // if there is a copy, the journal is up to date
		r.note(&notes{forgotten: []journal.Forgotten{{ID: st.intent.ID}}})
	}
}

// missed records that a batch's client surely gets no success for it. It returns the copy
// whose records must now be read, nil if there is none. The session's mu is held.
func (r *receipts) missed(st *stamped) (unread *stamp.Copy) {
	if !st.Sent && st.Claims == nil {
		return nil
	}
	r.change(func(t *stamp.Table) {
		var n notes // the journal may have forgotten the batch, since the client was about to get its success
		defer r.note(&n)
		open := t.Miss(&st.Batch, time.Now().UnixMilli())
		r.noteClaims(st.Claims, &n)
		st.Claims = nil
		if !open {
			return
		}
		if st.intent != nil {
			r.intents[st.Copy] = st.intent
			n.intents = append(n.intents, st.intent)
			if st.State == stamp.Stored {
				n.outcomes = append(n.outcomes, journal.Outcome{ID: st.intent.ID, Offset: st.Offset})
			}
		}
		if st.records != nil {
			t.Read(st.Copy, st.records)
			return
		}
		unread = st.Copy
	})
	return unread
}

// read sets the records of a copy. If the batch can't be decoded, its retry will not be
// recognised.
func (r *receipts) read(c *stamp.Copy, batch []byte) {
	digests, err := r.digest(batch)
	if err != nil {
		r.log.Warn("can't decode a batch that its client may send again; it would then be stored twice", zap.Error(err))
	}
	r.change(func(t *stamp.Table) { t.Read(c, digests) })
}

func (r *receipts) digest(batch []byte) ([]stamp.Record, error) {
	decoded, err := records.Decode(batch)
	if err != nil {
		return nil, err
	}
	return decoded.Digests(r.seed), nil
}

// sameRecords reports whether two batches hold the same records. It ignores timestamps: a log
// may set its own, and some clients set new ones for each attempt.
func (r *receipts) sameRecords(a, b []byte) bool {
	one, err := r.digest(a)
	if err != nil {
		return false
	}
	other, err := r.digest(b)
	return err == nil && slices.EqualFunc(one, other, func(x, y stamp.Record) bool { return x.Sum == y.Sum })
}

// notes gathers entries for the journal, to write them together.
type notes struct {
	intents   []*journal.Intent
	outcomes  []journal.Outcome
	forgotten []journal.Forgotten
}

func (n *notes) forget(in *journal.Intent) {
	n.forgotten = append(n.forgotten, journal.Forgotten{ID: in.ID})
}

// telling notes that the client may have the success for a batch from now on. The journal must
// know that before the success is written. After a restart nobody could tell, and one copy
// must not pay for two successes.
func (r *receipts) telling(st *stamped, n *notes) {
	if r.journal == nil {
		return
	}
	if st.intent != nil && st.Copy == nil {
		n.forget(st.intent)
	}
	if st.Claims == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var left notes // written now, since others may be about to note more about the same copies
	r.noteClaims(st.Claims, &left)
	r.note(&left)
}

// told ends the receipts that paid for a success: the client has it, as far as anyone can
// know.
func (r *receipts) told(st *stamped) {
	if st.Claims != nil {
		r.change(func(t *stamp.Table) { t.End(st.Claims) })
	}
}

// offset returns the offset of a batch's first record if all of its records follow each other
// in the log, else −1. The claimed records are at their copies' offsets. The others were
// stored from rest on.
func (r *receipts) offset(claims []stamp.Claim, rest int64) int64 {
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

// undo gives back the claims of a verdict. If c is not nil, it also records that nothing was
// written into c's slot.
func (r *receipts) undo(claims []stamp.Claim, c *stamp.Copy) {
	r.change(func(t *stamp.Table) {
		t.Return(claims)
		var n notes
		r.noteClaims(claims, &n)
		r.note(&n)
		if c != nil {
			t.Abandon(c)
		}
	})
}

// sweep ends receipts that are too old, and the oldest ones if there are too many.
func (r *receipts) sweep(now time.Time) {
	r.change(func(t *stamp.Table) {
		if early := t.Sweep(now.Add(-r.ttl).UnixMilli(), r.limit); early > 0 {
			r.log.Warn("forgot batches that clients may still send again, because there are too many; such a retry is stored twice; raise MEMORY_BUDGET_BYTES", zap.Int("forgotten", early))
		}
	})
}

// recover restores what an earlier process left open. It must run before any client is served.
func (r *receipts) recover(entries []journal.Entry, topics *topics) {
	for _, e := range entries {
		in := e.Intent
		topics.learn(in.Topic, in.TopicID)
		place := stamp.Place{Client: in.Client, Topic: topics.handle([]byte(in.Topic), in.TopicID), Partition: in.Partition}
		r.change(func(t *stamp.Table) {
			state, offset := stamp.Unknown, int64(unknownOffset)
			if e.Outcome != nil {
				state, offset = stamp.Stored, e.Outcome.Offset
			}
			c := t.Open(place, stamp.Slot{ProducerID: in.ProducerID, Epoch: in.Epoch, First: in.First}, state, offset, in.At)
			r.intents[c] = in
			if in.Partly {
				t.Partly(c)
			}
			t.Read(c, in.Records)
		})
	}
	if len(entries) > 0 {
		r.log.Info("restored batches from STATE_DIR that clients may still send again", zap.Int("batches", len(entries)))
	}
}

// note writes to the journal. The journal logs its own failures. A batch is not refused only
// because its entry might be missing after a restart.
func (r *receipts) note(n *notes) {
	if r.journal != nil && len(n.intents)+len(n.outcomes)+len(n.forgotten) > 0 {
		_ = r.journal.Write(n.intents, n.outcomes, n.forgotten)
	}
}
