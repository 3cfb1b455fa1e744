package retries

import (
	"sync/atomic"

	"github.com/oncegate/oncegate/dedup/stamp"
)

// repeatFilter knows the messages that clients send again and again on purpose, such as heartbeats. One more of
// those is no sign of a retry. It has a fixed size: a newer message may take the place of an older one.
type repeatFilter struct {
	once, again [4096]atomic.Uint64
}

func (c content) id() uint64 { return c.sum ^ uint64(c.topic) }

func (u *repeatFilter) see(c content) {
	id := c.id()
	if u.once[id%uint64(len(u.once))].Swap(id) == id {
		u.add(c)
	}
}

func (u *repeatFilter) add(c content) { u.again[c.id()%uint64(len(u.again))].Store(c.id()) }

func (u *repeatFilter) has(c content) bool {
	return u.again[c.id()%uint64(len(u.again))].Load() == c.id()
}

// Sample learns from a batch of new messages which ones are usual. If the batch is passed to Find, that comes first.
func (w *Watch) Sample(at stamp.Place, batch []stamp.Record) {
	for _, r := range batch {
		w.repeated.see(content{at.Topic, r.Sum})
	}
}

// Digesting means decoding, so only a few small batches of a connection are samples.
const (
	samplesPerSecond = 4
	sampleBytes      = 4 << 10
)

// Sampler chooses the samples among a connection's batches. The zero value is ready for use.
type Sampler struct {
	second uint32
	taken  int
}

// Takes reports whether a batch of so many bytes is to be passed to Sample.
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
