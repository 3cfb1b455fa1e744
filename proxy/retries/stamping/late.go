package stamping

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/proxy/produce/step"
)

// A tunnel can hold a request back until its client has given up, and has retried it over a new connection. On loopback, that
// looks like the last request of a program that has exited, which must be written. Only the retry tells them apart.
//
// Retries are the first batches of their connection. So if the client has another connection to the same broker, the first record
// of each such batch is remembered. If that record then comes over the older connection, which was quiet until then and now
// ends, the connection is overtaken; see overtaken.go.

const (
	// maxFirsts limits Firsts to about 4 MiB.
	maxFirsts = 32_768
	// closeWait is how long a late request waits for its connection's end, which a tunnel passes on right behind it.
	closeWait = 250 * time.Millisecond
)

// Firsts holds the records that may be retries of requests that have not arrived yet. The zero value is empty.
type Firsts struct {
	addedAt atomic.Int64 // when the last one came, by Clock.Now

	mu  sync.Mutex
	all map[firstKey]firstRecord
}

type firstKey struct {
	place stamp.Place
	sum   uint64
}

type firstRecord struct {
	stamp.Record
	link   dedup.Link
	cameAt int64
}

// add remembers a record. Of a connection's equal records, it keeps the oldest.
func (f *Firsts) add(at stamp.Place, r firstRecord) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.all == nil || len(f.all) >= maxFirsts {
		f.all = make(map[firstKey]firstRecord)
	}
	if key := (firstKey{at, r.Sum}); f.all[key].link != r.link {
		f.all[key] = r
		f.addedAt.Store(max(f.addedAt.Load(), r.cameAt))
	}
}

// find returns the remembered record with the same content as r, or the zero value.
func (f *Firsts) find(at stamp.Place, r stamp.Record) firstRecord {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.all[firstKey{at, r.Sum}]
}

// firstBatches says which of a connection's batches still go into Firsts.
type firstBatches struct {
	counts map[stamp.Place]int // nil if none does
	until  int64               // by Clock.Now
}

// beginFirsts is called for a connection's first Produce request.
func (s *Step) beginFirsts(p *step.Request) {
	if s.cfg.Writers.HasSeveralTo(s.identity, s.client.Endpoint) {
		s.firsts = firstBatches{make(map[stamp.Place]int), p.Since + int64(s.cfg.GiveUp)}
	}
}

// noteFirsts adds to Firsts. Clients that retry backwards have up to dedup.MaxInFlight batches in a partition.
func (s *Step) noteFirsts(p *step.Request) {
	if p.Since > s.firsts.until || len(s.firsts.counts) >= maxFirsts {
		s.firsts.counts = nil
	}
	if s.firsts.counts == nil {
		return
	}
	for i := range p.Stamps {
		at := p.Stamps[i].Place
		if !isForWriter(p, i) || s.firsts.counts[at] == dedup.MaxInFlight {
			continue
		}
		s.firsts.counts[at]++
		if all, _ := s.cfg.Receipts.Digest(s.view.RecordsOf(i)); len(all) > 0 {
			s.cfg.Firsts.add(at, firstRecord{all[0], s.client.Link, s.cfg.Clock.Now()})
		}
	}
}

// noteActive is called when the connection has taken a request, or has a response. What was remembered before that is no retry
// of its next request: a backlog, or a limit of requests in flight, explains why that comes late. Any goroutine may call it.
func (s *Step) noteActive() { s.quietSince.Store(s.cfg.Firsts.addedAt.Load()) }

// isRetriedAlready reports whether a newer connection has brought a retry of p, while this one was quiet.
func (s *Step) isRetriedAlready(p *step.Request) bool {
	quietSince := s.quietSince.Load()
	if s.cfg.Firsts.addedAt.Load() == quietSince {
		return false
	}
	now := time.Now().UnixMilli()
	for i := range p.Stamps {
		h := &s.view.Partitions[i].Batch
		if !isForWriter(p, i) || h.ProducerID >= 0 || !stamp.MayBeLate(h.BaseTimestamp, now) {
			continue
		}
		isRetried := func(r stamp.Record) bool {
			first := s.cfg.Firsts.find(p.Stamps[i].Place, r)
			cameBetween := quietSince < first.cameAt && first.cameAt < p.Since
			return first.link > s.client.Link && cameBetween && stamp.IsLateAttempt(r, first.Record, now)
		}
		if all, _ := s.cfg.Receipts.Digest(s.view.RecordsOf(i)); slices.ContainsFunc(all, isRetried) {
			return true
		}
	}
	return false
}

// checkLate sets Client.IsPassed if p is a late request of a connection that ends. If it stays open, a program waits for
// the response, so p is its own message.
func (s *Step) checkLate(p *step.Request) {
	if !s.isRetriedAlready(p) {
		return
	}
	deadline := time.Now().Add(closeWait)
	for pause := time.Millisecond; time.Now().Before(deadline) && s.client.Ctx.Err() == nil; pause = backoff.NextLook(pause) {
		s.conn.CheckForDisconnect(s.cfg.Clock.Now(), true)
		if s.client.Disconnected.Load() {
			s.client.IsPassed.Store(true)
			return
		}
		_ = s.conn.Wait(nil, time.After(pause)) // the loop's condition sees why it has ended
	}
}
