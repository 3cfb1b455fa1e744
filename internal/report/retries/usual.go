package retries

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/recent"
)

// repeatFilter knows the messages that clients send again and again on purpose. Another equal message is then
// no sign of a retry. There are two kinds: single messages, such as a heartbeat, and all messages of a topic
// whose values recur, such as sensor readings. The filter has a fixed size, so a newer message may replace an
// older one.
type repeatFilter struct {
	once, again [4096]uint64
	topics      recent.Map[uint32, recurrence]
}

// recurrence counts a topic's recent samples. A message that is known to be repeated is not counted again, so a
// heartbeat among payments counts only once.
type recurrence struct{ samples, seenBefore int }

const (
	maxSampledTopics = 1024
	// A topic's values recur if at least minRecurring of its samples were seen before, and these are at least
	// one in recurringShare.
	minRecurring   = 4
	recurringShare = 20
	// At halveAt samples, both counts are halved. So the newer samples weigh more.
	halveAt = 1024
)

func (c content) id() uint64 { return c.sum ^ uint64(c.topic) }

func (u *repeatFilter) indexOf(c content) uint64 { return c.id() % uint64(len(u.once)) }

// see records a message. If it was seen before, see adds it to the filter.
func (u *repeatFilter) see(c content) {
	i := u.indexOf(c)
	if u.once[i] == c.id() {
		u.seeAgain(c)
		return
	}
	u.once[i] = c.id()
	u.count(c.topic, 0)
}

// seeAgain adds a message to the filter, and counts it as a sign that its topic's values recur.
func (u *repeatFilter) seeAgain(c content) {
	if u.again[u.indexOf(c)] != c.id() {
		u.add(c)
		u.count(c.topic, 1)
	}
}

// count counts one sample. seenBefore is 0 or 1.
func (u *repeatFilter) count(topic uint32, seenBefore int) {
	counted, _ := u.topics.Get(topic)
	counted.samples++
	counted.seenBefore += seenBefore
	if counted.samples == halveAt {
		counted = recurrence{counted.samples / 2, counted.seenBefore / 2}
	}
	u.topics.Min = maxSampledTopics
	u.topics.Put(topic, counted)
}

func (u *repeatFilter) add(c content) { u.again[u.indexOf(c)] = c.id() }

func (u *repeatFilter) has(c content) bool {
	counted, _ := u.topics.Get(c.topic)
	valuesRecur := counted.seenBefore >= minRecurring && counted.seenBefore*recurringShare >= counted.samples
	return valuesRecur || u.again[u.indexOf(c)] == c.id()
}

// Sample learns from a batch of new messages which ones are sent repeatedly on purpose. The batch must have
// been acknowledged promptly, so that its client has no reason to send it again.
func (w *Watch) Sample(topic uint32, batch []stamp.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range batch {
		w.repeated.see(content{topic, r.Sum})
	}
}

// A batch must be decoded for its digests. So only a few small batches of each connection are sampled.
const (
	samplesPerSecond = 4
	MaxSampleBytes   = 4 << 10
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
	if bytes > MaxSampleBytes || s.taken == samplesPerSecond {
		return false
	}
	s.taken++
	return true
}
