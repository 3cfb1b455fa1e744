package proxy

import (
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/cold"
)

// Stats counts what a proxy does. All counters may be read at any time.
type Stats struct {
	// Each batch is counted by exactly one of the first six.
	Forwarded          atomic.Uint64 // batches sent upstream at once and unchanged; sending again is not counted
	Waited             atomic.Uint64 // batches sent upstream unchanged, after waiting for another one
	Stamped            atomic.Uint64 // batches sent upstream with a producer id of Oncegate's own
	Unprotected        atomic.Uint64 // batches without any promise: acks=0, or no producer id available
	Duplicates         atomic.Uint64 // retries that Oncegate answered with the original's result
	Refused            atomic.Uint64 // batches answered by Oncegate with an error
	RecordsProtected   atomic.Uint64 // records in the batches of Forwarded, Waited and Stamped
	Waits              atomic.Uint64 // times that a request waited for another batch
	Reused             atomic.Uint64 // batches with the sequences of a stored one but another CRC
	AcksRaised         atomic.Uint64 // requests with a producer id whose acks were raised from 1 to all
	BytesSaved         atomic.Uint64 // bytes of batches that did not have to go upstream again
	Reconnects         atomic.Uint64 // upstream connections that broke with unanswered requests
	Resent             atomic.Uint64 // requests that were sent again after that
	GaveUp             atomic.Uint64 // times that Oncegate gave up sending again
	BudgetWaits        atomic.Uint64 // times that a client was not read because there was no memory
	BadFrames          atomic.Uint64 // client connections closed because of what the client sent
	PartlyLeftOut      atomic.Uint64 // batches without a producer id that were forwarded without their stored records
	Confirmed          atomic.Uint64 // known retries that were forwarded, and got a success
	Rescued            atomic.Uint64 // batches that Oncegate sent again successfully after their answer was lost
	RecordsLeftOut     atomic.Uint64 // records without a producer id that were left out because they were stored already
	KeysLeftOut        atomic.Uint64 // records that were left out because their keys were stored already
	KeysChanged        atomic.Uint64 // those of them whose content differs from the stored record's
	KeysRepeated       atomic.Uint64 // the same on topics that are only observed, where they were stored again
	OtherValues        atomic.Uint64 // stored records whose record key had another value before
	Keyless            atomic.Uint64 // records without a key, on topics whose records have keys
	KeysUnchecked      atomic.Uint64 // records that were stored without looking for their keys, since the shared store was down or their slot could not be read
	Connections        atomic.Int64  // client connections open now
	ConnectionsRefused atomic.Uint64 // client connections refused because of a limit
	Clients            ClientStats   // retries and errors by client id
	Added              Latencies     // the time that Oncegate adds to Produce requests; a sample of them
}

// Stats returns the counters of p.
func (p *Proxy) Stats() *Stats { return &p.stats }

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

// InFlight returns how many Produce requests wait for the broker's answer.
func (p *Proxy) InFlight() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := range p.sessions {
		s.mu.Lock()
		for i := range s.pending.size {
			if s.pending.at(i).reply == replyProduce {
				n++
			}
		}
		s.mu.Unlock()
	}
	return n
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
