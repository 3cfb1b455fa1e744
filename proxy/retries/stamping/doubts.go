package stamping

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// When a client gets an error or goes away, up to five of its batches are in doubt. So are those that have waited for a leader
// behind them. They form a chain: each can only be stored after the one before it. When the client writes to the partition
// again, its writer first finishes the whole chain. So the batches keep their order, and the client's retries meet copies whose
// outcome is known. That needs no right to read, even for a part of a joined batch.

// Doubts holds the chains of all clients, and knows which connections may still leave one. The zero value holds none.
type Doubts struct {
	// MaxBytes limits the bytes of all chains. A chain that is dropped, for room or for age, keeps its receipts.
	MaxBytes int64
	MaxAge   time.Duration // as for receipts

	places atomic.Int64

	mu      sync.Mutex
	byPlace map[stamp.Place]*placeInDoubt
	bytes   int64
}

type placeInDoubt struct {
	chain
	holders []*holder
}

// chain holds the parts of the batches in doubt, in their order.
type chain struct {
	parts []doubt
	since time.Time
	from  *writer.Set // the connection that has left them
	// showsTopic is set if their last error has shown that the topic exists.
	showsTopic bool
}

func showsTopic(a *wire.PartitionResponse) bool { return a.LacksReplicas() || a.NamesLeader() }

func (c chain) copies() []*stamp.Copy {
	all := make([]*stamp.Copy, len(c.parts))
	for n, d := range c.parts {
		all[n] = d.copy
	}
	return all
}

// reserved returns the copies that were never sent.
func (c chain) reserved() (all []*stamp.Copy) {
	for _, d := range c.parts {
		if d.isReserved {
			all = append(all, d.copy)
		}
	}
	return all
}

// isOneBatchAtRest reports whether all parts were sent in one batch, which no broker can still store.
func (c chain) isOneBatchAtRest() bool {
	for n, d := range c.parts {
		if !d.isAtRest || n > 0 && d.location.Before == 0 {
			return false
		}
	}
	return true
}

// doubt is a part that may be stored.
type doubt struct {
	copy       *stamp.Copy
	batch      []byte // with its stamp
	location   receipts.Location
	isAtRest   bool // former leaders have answered all attempts, so none can still store it
	isReserved bool // see writer.Part
}

func doubtOf(part *writer.Part, c *stamp.Copy) doubt {
	return doubt{c, bytes.Clone(part.Batch), receipts.Location{Before: part.Before, Near: part.Near}, isAtRest(part), part.IsReserved}
}

func isAtRest(part *writer.Part) bool {
	return part.Response.ErrorCode == wire.NotLeaderOrFollower && !part.Lost
}

// part returns the part that finishes d.
func (d doubt) part(done func(*writer.Part)) *writer.Part {
	return &writer.Part{
		Batch: d.batch, Origin: core.Inherited, Stamp: core.Stamp(d.copy.Slot), Before: d.location.Before, Near: d.location.Near,
		FirstTimestamp: d.copy.Since(), Acks: -1, TimeoutMillis: step.RaisedTimeout, Done: done,
	}
}

// holder is a connection whose writer has parts that a retry may meet: its client has gone, or it has a chain.
type holder struct {
	set       *writer.Set
	until     uint64 // it holds them until it has answered so many parts
	hasChain  bool
	overtaken bool // a newer batch has not waited for it, so it leaves no chain
}

// IsEmpty reports whether there is neither a chain nor a holder.
func (d *Doubts) IsEmpty() bool { return d.places.Load() == 0 }

// change calls f with the entry of a place, under the lock.
func (d *Doubts) change(at stamp.Place, f func(*placeInDoubt)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.byPlace[at]
	if e == nil {
		e = new(placeInDoubt)
	}
	f(e)
	switch {
	case len(e.parts)+len(e.holders) == 0:
		delete(d.byPlace, at)
	case d.byPlace == nil:
		d.byPlace = map[stamp.Place]*placeInDoubt{at: e}
	default:
		d.byPlace[at] = e
	}
	d.places.Store(int64(len(d.byPlace)))
}

// holderOf returns a connection's holder, and adds one if there is none.
func (e *placeInDoubt) holderOf(set *writer.Set) *holder {
	at := slices.IndexFunc(e.holders, func(h *holder) bool { return h.set == set })
	if at < 0 {
		at, e.holders = len(e.holders), append(e.holders, &holder{set: set})
	}
	return e.holders[at]
}

// remove takes the chain out of an entry. The lock is held.
func (d *Doubts) remove(e *placeInDoubt) (c chain) {
	c, e.chain = e.chain, chain{}
	for _, part := range c.parts {
		d.bytes -= int64(len(part.batch))
	}
	return c
}

// keep appends a part to the chain of a place. until is for the connection's holder, which keeps others from taking
// half a chain. If there is no room, the chain is dropped. Retries then go into its slots.
func (d *Doubts) keep(at stamp.Place, part doubt, showsTopic bool, since time.Time, from *writer.Set, until uint64) {
	d.change(at, func(e *placeInDoubt) {
		h := e.holderOf(from)
		h.until, h.hasChain = max(h.until, until), true
		if d.bytes+int64(len(part.batch)) > d.MaxBytes {
			d.remove(e)
			h.overtaken = true
		}
		if h.overtaken {
			return
		}
		if len(e.parts) == 0 {
			e.since, e.from = since, from
		}
		e.parts, e.showsTopic = append(e.parts, part), showsTopic
		d.bytes += int64(len(part.batch))
	})
}

// overtake is called before a batch is written that does not wait for the chain of its place.
func (d *Doubts) overtake(at stamp.Place) {
	if d.IsEmpty() {
		return
	}
	d.change(at, func(e *placeInDoubt) {
		d.remove(e)
		for _, h := range e.holders {
			h.overtaken = true
		}
	})
}

// release removes a connection's holder, if it has answered enough parts.
func (d *Doubts) release(at stamp.Place, set *writer.Set, answered uint64) {
	d.change(at, func(e *placeInDoubt) {
		e.holders = slices.DeleteFunc(e.holders, func(h *holder) bool { return h.set == set && h.until <= answered })
	})
}

// Sweep drops the chains that are too old.
func (d *Doubts) Sweep(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for at, e := range d.byPlace {
		if now.Sub(e.since) > d.MaxAge {
			d.remove(e)
		}
		if len(e.parts)+len(e.holders) == 0 {
			delete(d.byPlace, at)
		}
	}
	d.places.Store(int64(len(d.byPlace)))
}
