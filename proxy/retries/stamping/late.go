package stamping

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// A tunnel can hold a request back until its client has given up, and has retried it over a new connection. On loopback, that
// looks like the last request of a program that has exited, which must be written. Only the retry tells them apart.
//
// Retries are the first records of their connection. So these are remembered, while another connection of the client to the
// same broker has brought nothing since. A batch of a closed connection is dropped if they prove that it was retried; see stamp.Firsts.

const (
	// A connection's first records are those of its first firstBytes, when decompressed. Each record counts for recordBytes more.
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
	room      int   // how many more of its bytes go into Firsts
	lastAt    int64 // when its previous request came, by Clock.Now
	wasClosed bool  // the connection was closed by then
	mayDrop   bool  // see dropLate
}

// noteFirsts adds the records of p to Firsts, while the connection is new.
func (s *Step) noteFirsts(p *step.Request) {
	if !s.lateness.mayDrop { // its requests are written, so nothing of it is held back
		s.identity.Answer()
	}
	if s.lateness.room > 0 && s.identity.HaveAllAnswered() {
		s.lateness.room = 0
	}
	link := stamp.Link(s.client.Link)
	for i := 0; i < len(p.Batches) && s.lateness.room > 0; i++ {
		if !s.isPlain(p, i) {
			continue
		}
		batch, err := records.Decode(s.view.RecordsOf(i))
		if err != nil {
			s.lateness.room = 0
			return
		}
		all := s.cfg.Receipts.DigestsOf(batch)
		s.lateness.room -= batch.ContentBytes() + len(all)*recordBytes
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
//
// Late requests follow a silence. Once one of their batches is written, all later requests are written, too. Otherwise its
// old values would stay the last.
func (s *Step) dropLate(p *step.Request) {
	l, link := &s.lateness, stamp.Link(s.client.Link)
	followsSilence := p.Since-l.lastAt >= stamp.ShortestTimeout && !l.wasClosed
	l.lastAt, l.wasClosed = p.Since, s.client.Disconnected.Load()
	l.mayDrop = (l.mayDrop || followsSilence) && s.cfg.Firsts.newest.Load() > uint64(link)
	if !l.mayDrop {
		return
	}
	now := time.Now().UnixMilli()
	for i := range p.Batches {
		if !s.isPlain(p, i) {
			continue
		}
		var all []stamp.Record
		if stamp.MayBeLate(s.view.Partitions[i].Batch.BaseTimestamp, now) {
			all, _ = s.cfg.Receipts.Digest(s.view.RecordsOf(i))
		}
		var isLate bool
		s.cfg.Firsts.with(func(f *stamp.Firsts) { isLate = f.TakeRetryOf(p.Stamps[i].Place, link, all) })
		if !isLate {
			l.mayDrop = false
			continue
		}
		if !s.awaitClose() {
			l.mayDrop = false
			return
		}
		p.Batches[i].RespondLocally(step.Failure(wire.RequestTimedOut))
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
