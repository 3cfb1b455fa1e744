package retries

import (
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/recent"
)

// If a part of its messages fails, a program may send all of them again, as Fluentd does with a chunk. Those that
// were acknowledged have left no receipt, so they are stored twice.

const (
	// A failure explains repeats for resentWithin. It may have come up to answersApart before the acknowledgement
	// of their first copies, since the brokers answer one by one.
	resentWithin = 15 * time.Minute
	answersApart = 5 * time.Second
	// minResent is how many different messages a client must repeat. Fewer may be heartbeats.
	minResent = 3
	// maxPerBatch is how many records of a batch are remembered.
	maxPerBatch       = 1024
	maxFailingClients = 1024
)

// Resent finds acknowledged messages that a client sends again after a failure. It has a fixed size, so newer
// messages replace older ones. The zero value is ready for use. Times are in milliseconds since 1970.
type Resent struct {
	mu           sync.Mutex
	acknowledged *[1 << 15]acknowledgement
	usual        repeatFilter // learns from the repeats that no failure explains
	clients      recent.Map[string, afterFailure]
	outage       moment // the last failure that may have hit any client
}

// moment is a time in seconds since 1970. 0 means never.
type moment uint32

func momentOf(millis int64) moment { return moment(millis / 1000) }

func (m moment) since(earlier moment) time.Duration {
	return (time.Duration(m) - time.Duration(earlier)) * time.Second
}

type acknowledgement struct {
	tag uint32 // the part of the message's digest that is not its index
	at  moment
}

// afterFailure is what is known of a client.
type afterFailure struct {
	failed   moment
	repeated moment            // when it last repeated a message after a failure
	first    [minResent]uint64 // the first different messages that it has repeated
	distinct int               // how many of first are set
}

var seed = maphash.MakeSeed()

// slotOf returns the entry for a client's message, and the tag that it has if it holds this message.
func (r *Resent) slotOf(client uint64, c content) (slot *acknowledgement, tag uint32) {
	if r.acknowledged == nil {
		r.acknowledged = new([1 << 15]acknowledgement)
	}
	sum := maphash.Comparable(seed, [...]uint64{client, uint64(c.topic), c.sum})
	return &r.acknowledged[sum%uint64(len(r.acknowledged))], uint32(sum >> 32)
}

// NoteFailure records that a batch of a client has got an error, or no answer.
func (r *Resent) NoteFailure(client string, now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, _ := r.clients.Get(client)
	c.failed = momentOf(now)
	r.put(client, c)
}

func (r *Resent) put(client string, c afterFailure) {
	r.clients.Min = maxFailingClients
	r.clients.Put(client, c)
}

// NoteOutage records that a broker can't be reached. Any client may fail then, without having sent a batch.
func (r *Resent) NoteOutage(now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outage = momentOf(now)
}

// forget removes a message whose acknowledgement has not reached its client.
func (r *Resent) forget(client string, c content) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slot, tag := r.slotOf(maphash.String(seed, client), c); slot.tag == tag {
		*slot = acknowledgement{}
	}
}

// Acknowledge remembers the new messages of a batch. found is how many messages are now known to be stored twice.
// isSuspect reports whether the batch has repeats that a failure explains, even if they are too few to count.
func (r *Resent) Acknowledge(to stamp.Place, batch []stamp.Record, now int64) (found int, isSuspect bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, name := momentOf(now), maphash.String(seed, to.Client)
	client, _ := r.clients.Get(to.Client)
	if at.since(client.repeated) > resentWithin {
		client.distinct = 0
	}
	failed := max(client.failed, r.outage)
	hasFailed := failed != 0 && at.since(failed) <= resentWithin
	batch = batch[:min(len(batch), maxPerBatch)]
	for i, record := range batch {
		equal := content{to.Topic, record.Sum}
		slot, tag := r.slotOf(name, equal)
		isExplained := hasFailed && slot.at != 0 && slot.tag == tag && slot.at.since(failed) <= answersApart
		*slot = acknowledgement{tag, at}
		// Equal messages in one batch are a burst.
		if !isExplained || r.usual.has(equal) || slices.ContainsFunc(batch[:i], func(earlier stamp.Record) bool { return earlier.Sum == record.Sum }) {
			r.usual.see(equal)
			continue
		}
		isSuspect = true
		found += client.repeat(equal.id())
	}
	if isSuspect {
		client.repeated = at
		r.put(to.Client, client)
	}
	return found, isSuspect
}

// repeat records that the client has repeated a message. It returns how many repeats count now.
func (c *afterFailure) repeat(id uint64) int {
	if c.distinct == minResent {
		return 1
	}
	if !slices.Contains(c.first[:c.distinct], id) {
		c.first[c.distinct] = id
		c.distinct++
	}
	if c.distinct == minResent {
		return minResent
	}
	return 0
}

// A batch must be decoded for its digests. So each connection has a budget for each second.
const (
	bytesPerSecond = 256 << 10
	minCharge      = bytesPerSecond / 32 // for a batch
	maxBatchBytes  = 1 << 20
)

// Budget chooses the batches of a connection that are passed to Resent. The zero value is ready for use.
type Budget struct {
	second uint32
	spent  int
}

// Takes reports whether a batch of this size fits the budget. If so, it counts the batch.
func (b *Budget) Takes(bytes int, second uint32) bool {
	b.spent = int(max(0, int64(b.spent)-int64(second-b.second)*bytesPerSecond))
	b.second = second
	if b.spent >= bytesPerSecond || bytes > maxBatchBytes {
		return false
	}
	b.spent += max(bytes, minCharge)
	return true
}
