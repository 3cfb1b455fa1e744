package stamping

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/produce/step"
)

// A tunnel can hold a request back until its client has given up, and has retried it over a new connection. On loopback, that
// looks like the last request of a program that has exited, which must be written. Only the retry tells them apart.
//
// Retries are the first records of their connection. So these are remembered, if the client has another connection to the same
// broker. A batch of a closed connection is dropped if they prove that it was retried; see stamp.Firsts.

const (
	// A connection's first records are those of its first firstBytes. Each record counts for recordBytes more.
	firstBytes  = 8 << 20
	recordBytes = 512
	// closeWait is how long a late request waits for its connection's end, which a tunnel passes on right behind it.
	closeWait = 50 * time.Millisecond
)

// Firsts is the stamp.Firsts of all connections. The zero value is empty.
type Firsts struct {
	newest atomic.Uint64 // the highest stamp.Link that has added to it

	mu   sync.Mutex
	core stamp.Firsts
}

func (f *Firsts) with(use func(*stamp.Firsts)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	use(&f.core)
}

// lateness is what a connection keeps for this file.
type lateness struct {
	room   int   // how many more of its bytes go into Firsts
	lastAt int64 // when its previous request came, by Clock.Now
}

// noteFirsts adds the records of p to Firsts, while the connection is new.
func (s *Step) noteFirsts(p *step.Request) {
	link := stamp.Link(s.client.Link)
	for i := 0; i < len(p.Batches) && s.lateness.room > 0; i++ {
		if !s.isPlain(p, i) {
			continue
		}
		all, _ := s.cfg.Receipts.Digest(s.view.RecordsOf(i)) // nil if it can't be read
		s.lateness.room -= len(s.view.RecordsOf(i)) + len(all)*recordBytes
		s.cfg.Firsts.with(func(f *stamp.Firsts) {
			f.Add(p.Stamps[i].Place, link, all)
			s.cfg.Firsts.newest.Store(max(s.cfg.Firsts.newest.Load(), uint64(link)))
		})
	}
}

// isPlain reports whether batch i goes to the writer, and its client has no producer id.
func (s *Step) isPlain(p *step.Request, i int) bool {
	return isForWriter(p, i) && s.view.Partitions[i].Batch.ProducerID < 0
}

// dropLate drops the batches of p that a newer connection has retried, if this one is closed. While it is open, a program waits
// for the response, so they are its own messages.
func (s *Step) dropLate(p *step.Request) {
	link, mayWait := stamp.Link(s.client.Link), p.Since-s.lateness.lastAt >= stamp.ShortestTimeout // a tunnel has held it that long
	s.lateness.lastAt = p.Since
	if s.cfg.Firsts.newest.Load() <= uint64(link) || !mayWait && !s.client.Disconnected.Load() {
		return
	}
	now := time.Now().UnixMilli()
	for i := range p.Batches {
		if !s.isPlain(p, i) || !stamp.MayBeLate(s.view.Partitions[i].Batch.BaseTimestamp, now) {
			continue
		}
		all, _ := s.cfg.Receipts.Digest(s.view.RecordsOf(i))
		var isLate bool
		s.cfg.Firsts.with(func(f *stamp.Firsts) { isLate = f.HasRetryOf(p.Stamps[i].Place, link, all) })
		if !isLate {
			continue
		}
		if !s.awaitClose() {
			return
		}
		s.cfg.Firsts.with(func(f *stamp.Firsts) { isLate = f.TakeRetryOf(p.Stamps[i].Place, link, all) })
		if isLate {
			p.Batches[i].RespondLocally(step.Failure(wire.RequestTimedOut))
		}
	}
}

// awaitClose reports whether the client has closed the connection, or does so within closeWait.
func (s *Step) awaitClose() bool {
	deadline := time.Now().Add(closeWait)
	for pause := time.Millisecond; !s.client.Disconnected.Load(); pause = backoff.NextLook(pause) {
		if !time.Now().Before(deadline) || s.client.Ctx.Err() != nil {
			return false
		}
		s.conn.CheckForDisconnect(s.cfg.Clock.Now(), true)
		_ = s.conn.Wait(nil, time.After(pause)) // the conditions above see why it has ended
	}
	return true
}
