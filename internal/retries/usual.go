package retries

import (
	"sync/atomic"

	"github.com/oncegate/oncegate/dedup/stamp"
)

// repeatFilter remembers the messages that clients send again and again on purpose, such as heartbeats.
// Another equal message is then no sign of a retry. The filter has a fixed size, so a newer message may
// replace an older one.
type repeatFilter struct {
	once, again [4096]atomic.Uint64
}

func (c content) id() uint64 { return c.sum ^ uint64(c.topic) }

// see records a message. If it was seen before, see adds it to the filter.
func (u *repeatFilter) see(c content) {
	id := c.id()
	previous := u.once[id%uint64(len(u.once))].Swap(id)
	if previous == id {
		u.add(c)
	}
}

func (u *repeatFilter) add(c content) { u.again[c.id()%uint64(len(u.again))].Store(c.id()) }

func (u *repeatFilter) has(c content) bool {
	return u.again[c.id()%uint64(len(u.again))].Load() == c.id()
}

// Sample learns from a batch of new messages which ones are sent repeatedly on purpose. If the batch is also
// passed to Find, Find must be called first.
func (w *Watch) Sample(at stamp.Place, batch []stamp.Record) {
	for _, r := range batch {
		w.repeated.see(content{at.Topic, r.Sum})
	}
}

// A batch must be decoded for its digests. So only a few small batches of each connection are sampled.
const (
	samplesPerSecond = 4
	sampleBytes      = 4 << 10
)

// Sampler chooses the samples among a connection's batches. The zero value is ready for use.
type Sampler struct {
	second uint32
	taken  int
}

// Takes reports whether a batch of this size should be passed to Sample. If so, it counts the batch.
func (s *Sampler) Takes(bytes int, second uint32) bool {
	if second != s.second {
		*s = Sampler{second: second}
	}
	if bytes > sampleBytes || s.taken == samplesPerSecond {
		return false
	}
	s.taken++
	return true
}
