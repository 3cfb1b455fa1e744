package keystore

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/dedup/keys"
)

// news says what became of the keys of a claim. Somebody else may have told the store already.
type news struct {
	claim  string // the value of those that are still pending in the slot
	names  []string
	values []string  // the new ones; empty for keys that are free again
	until  time.Time // the end of their window
	exact  bool      // their values may also be those of pendingAs
	// Before this time, the new values are set without a look at the old ones (see Settle).
	fresh time.Time
}

// mostUnsent is how many news may wait until the store learns of them. If there are more, the
// store is down, and their keys stay pending. Whoever sends such a record again finds out whether
// it is stored.
const mostUnsent = 10_000

// Settle records what became of the keys of a claim. mine reports whether they were claimed by
// this process, and a broker has acknowledged them. window is as in Batch.
//
// A script changes only the keys that are still pending in the slot. But it costs the store twice as
// much as a plain SET. So the owner of a young claim uses SET. Nobody else can have set its keys free,
// since they are stored. If the store has lost one, or somebody could not read the slot, the key may have a
// newer claim. Replacing that is safe: the record is stored, and its window has only begun.
func (s *backend) Settle(t *keys.Table, c *keys.Claim, mine bool, window time.Duration) {
	window = s.window(window)
	size, now, claimed := len(c.Records()), time.Now(), time.UnixMilli(c.At)
	n := news{
		claim: pending(c.Slot, c.At), names: make([]string, 0, size), values: make([]string, 0, size),
		until: now.Add(window), exact: hasExact(c.Records()),
	}
	var text texts
	text.Grow(size * (nameLen + storedLen))
	all := make([]keys.Stored, 0, size)
	t.Settled(c, func(key keys.Key, at keys.Place, is bool) {
		value := ""
		if is {
			value = text.stored(at)
			all = append(all, keys.Stored{Key: key, Place: at})
		}
		n.names = append(n.names, text.name(key))
		n.values = append(n.values, value)
	})
	if mine {
		s.near.add(all, claimed.Add(window).UnixMilli())
	}
	if mine && !n.exact && len(all) == size {
		n.fresh = now.Add(min(patience, window/2-now.Sub(claimed)))
	}
	s.addNews(n)
}

// Free sets the keys free that are pending in the slot of a batch. The slot must be closed, and empty.
func (s *backend) Free(b *Batch) {
	n := news{claim: pending(b.Slot, b.At), exact: hasExact(b.Records)}
	for _, r := range b.Records {
		if r.Key != (keys.Key{}) {
			n.names = append(n.names, nameOf(r.Key))
			n.values = append(n.values, "")
		}
	}
	s.addNews(n)
}

func hasExact(all []keys.Record) bool {
	return slices.ContainsFunc(all, func(r keys.Record) bool { return r.IsExact() })
}

func (s *backend) addNews(all news) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// News are sent whole, so they must be short enough to be sent in time.
	for i := 0; i < len(all.names) && len(s.unsent) < mostUnsent; i += most {
		some, end := all, min(i+most, len(all.names))
		some.names, some.values = all.names[i:end], all.values[i:end]
		s.unsent = append(s.unsent, &some)
	}
}

// Each script has one key. A cluster refuses one with keys of several hash slots, and so do proxies that
// look like a single server.

// settle changes a key that is still pending in the same slot. If the store has lost the key, it
// learns again that the key is stored.
const settle = `local was = redis.call('GET', KEYS[1])
if ARGV[3] == '' then
if was == ARGV[1] then redis.call('DEL', KEYS[1]) end
elseif was == ARGV[1] or not was then redis.call('SET', KEYS[1], ARGV[3], 'PX', ARGV[2]) end
return 0`

// settleExact is settle for a key that may be pending with its content.
const settleExact = `local was = redis.call('GET', KEYS[1])
local pending = was == ARGV[1] or was and string.sub(was, 1, -9) == 'Q' .. string.sub(ARGV[1], 2)
if ARGV[3] == '' then
if pending then redis.call('DEL', KEYS[1]) end
elseif pending or not was then redis.call('SET', KEYS[1], ARGV[3], 'PX', ARGV[2]) end
return 0`

// tell adds the news to a pipeline.
func (s *backend) tell(ctx context.Context, pipe redis.Pipeliner, sets *setList, n *news) {
	var left any = milliseconds(time.Until(n.until))
	if time.Now().Before(n.fresh) {
		n.fresh = time.Time{} // if it is sent again, the store may be another one
		for i, name := range n.names {
			pipe.Process(ctx, sets.set(ctx, name, &n.values[i], "px", left))
		}
		return
	}
	script := settle
	if n.exact {
		script = settleExact
	}
	for i := range n.names {
		pipe.Eval(ctx, script, n.names[i:i+1], n.claim, left, n.values[i])
	}
}

// News that come before a claim make it wait. With fewNews keys, that takes about as long as a command of
// its own. Beyond manyNews, the store is falling behind, and claims have to wait.
const fewNews, manyNews = 128, 32 << 10

// newsCanWait reports whether the news should come behind a claim, while its batches are on their way to
// the broker. The claim doesn't need those of keys that the near cache has.
func (s *backend) newsCanWait() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := 0
	for _, n := range s.unsent {
		size += len(n.names)
		if n.fresh.IsZero() || size > min(manyNews, len(s.near.until)/2) {
			return false
		}
	}
	return size >= fewNews
}

// tellSoon makes run call catchUp.
func (s *backend) tellSoon() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// takeNews takes the oldest news that the store does not know yet, until they have enough keys.
func (s *backend) takeNews(enough int) (some []*news) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for ; n < len(s.unsent) && enough > 0; n++ {
		enough -= len(s.unsent[n].names)
	}
	some = s.unsent[:n:n]
	s.unsent = append([]*news(nil), s.unsent[n:]...)
	return some
}

// catchUp tells the store what it does not know yet. All at once might take longer than an answer
// may, at every attempt.
func (s *backend) catchUp(ctx context.Context) error {
	s.mu.Lock()
	left := len(s.unsent) // later news can wait
	s.mu.Unlock()
	for left > 0 {
		some := s.takeNews(most)
		if len(some) == 0 { // they went with a claim
			break
		}
		if err := s.send(ctx, some, func(redis.Pipeliner) {}); err != nil {
			return err
		}
		left -= len(some)
	}
	return nil
}
