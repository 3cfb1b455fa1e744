package proxy

import (
	"sync"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/cold"
	"github.com/oncegate/oncegate/proxy/stats"
)

// Stats returns the counters of p.
func (p *Proxy) Stats() *stats.Counters { return &p.stats }

// noteStopped remembers that a duplicate of a session's client was stopped.
func (s *session) noteStopped(how stats.How, topic []byte, id [16]byte, partition int32, offset int64) {
	name := s.topics.NameOf(s.topics.Known(topic, id))
	s.proxy.stats.Stopped.Add(stats.Stopped{At: time.Now(), Client: s.name(), Topic: name, Partition: partition, Offset: offset, How: how})
}

// onceEach remembers the producers for which a message was logged.
type onceEach struct {
	mu   sync.Mutex
	seen map[int64]struct{}
}

// onceEachLimit limits the memory. Beyond it, every producer may be logged once more.
const onceEachLimit = 1 << 12

func (o *onceEach) first(producerID int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, ok := o.seen[producerID]; ok {
		return false
	}
	if o.seen == nil || len(o.seen) >= onceEachLimit {
		o.seen = make(map[int64]struct{})
	}
	o.seen[producerID] = struct{}{}
	return true
}

// IdleStats returns the counters of the cold tier.
func (p *Proxy) IdleStats() cold.Stats { return p.idle.Stats() }

// WindowStats returns the counters of the dedup core.
func (p *Proxy) WindowStats() dedup.Stats { return p.windows.Stats() }

// OpenCopies returns how many stamped batches are open: their clients surely have no success
// for them, and may send them again.
func (p *Proxy) OpenCopies() int { return p.receipts.Open() }

// UnresolvedCopies returns how many of the open copies are not known to be stored.
func (p *Proxy) UnresolvedCopies() int { return p.receipts.Unresolved() }

// InFlight returns how many Produce requests wait for the broker's answer.
func (p *Proxy) InFlight() (n int) {
	p.eachInFlight(func(*pending) { n++ })
	return n
}

// BatchesInFlight returns how many batches in these requests have a producer id, their own or a
// stamped one.
func (p *Proxy) BatchesInFlight() (n int) {
	p.eachInFlight(func(request *pending) {
		for i := range request.batches {
			// The fate of a tracked batch changes without the session's lock, so it is not read.
			if b := &request.batches[i]; b.tracked.Link != 0 || b.fate == fateChecked || b.fate == fateStamped || b.fate == fateKeyed {
				n++
			}
		}
	})
	return n
}

// eachInFlight calls f for each unanswered Produce request, while its session's mu is held.
func (p *Proxy) eachInFlight(f func(*pending)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := range p.sessions {
		s.mu.Lock()
		for i := range s.pending.size {
			if request := s.pending.at(i); request.reply == replyProduce {
				f(request)
			}
		}
		s.mu.Unlock()
	}
}

// JournalStats returns the journal's size on disk in bytes, the number of batches in it, and
// how often writing failed. It returns zeros if there is no journal.
func (p *Proxy) JournalStats() (size, pending int64, errors uint64) {
	j := p.cfg.Journal
	if j == nil {
		return 0, 0, 0
	}
	return j.Size(), j.Pending(), j.Errors()
}

// Budget returns how many bytes of the memory for requests in flight are used, and its size.
func (p *Proxy) Budget() (used, size int64) { return p.budget.Used(), p.cfg.MemoryBudget }

// Evict gives all windows to the cold tier at once, except those with a first batch in flight.
// It is for tests.
func (p *Proxy) Evict() { p.windows.Sweep(1<<32 - 1) }
