package keystore

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
)

// Batch is a batch of records whose keys are claimed for a slot.
type Batch struct {
	Records []keys.Record
	Slot    keys.Slot
	At      int64         // when the keys are claimed, in milliseconds
	Window  time.Duration // of its rule; 0 for Config.Window
	Held    []keys.Held   // the answers, one for each record
	Unsure  bool          // Claim has failed, and keys may be pending in the slot
}

// pendingFor is how much longer than others a pending key is kept. It must outlive the brokers'
// memory of the slot's producer, which is a day.
const pendingFor = 24 * time.Hour

// Claim claims the keys of some batches, in one round trip. If it fails, Batch.Unsure says
// whether keys may be pending in a batch's slot.
func (s *Store) Claim(ctx context.Context, batches []*Batch) error {
	type question struct {
		batch  *Batch
		i      int
		answer once
	}
	var asked []question
	// A key that comes twice in a batch is claimed once, for the reason given at the type once. So
	// are records that only look the same: see keys.Shared.
	type repeat struct{ first, again *keys.Held }
	var repeats []repeat
	for _, b := range batches {
		b.Held = make([]keys.Held, len(b.Records))
		first := make(map[uint64]int, len(b.Records))
		asked = slices.Grow(asked, len(b.Records))
		for i, r := range b.Records {
			if r.Key == (keys.Key{}) {
				continue
			}
			if n, twice := first[r.Mark]; twice {
				repeats = append(repeats, repeat{&b.Held[n], &b.Held[i]})
				continue
			}
			first[r.Mark] = i
			if at, ok := s.knows(r.Key); ok {
				b.Held[i] = keys.Held{Stored: true, Place: at}
			} else {
				asked = append(asked, question{batch: b, i: i})
			}
		}
	}
	defer func() {
		for _, r := range repeats {
			*r.again = *r.first
		}
	}()
	if len(asked) == 0 {
		return nil
	}
	if err := s.down.Load(); err != nil {
		return *err
	}
	err := s.send(ctx, s.takeNews(max(most, len(asked))), func(pipe redis.Pipeliner) {
		claim, of := "", (*Batch)(nil)
		for n := range asked {
			q := &asked[n]
			if q.batch != of {
				of, claim = q.batch, pending(q.batch.Slot, q.batch.At)
			}
			r := &of.Records[q.i]
			q.answer = once{redis.NewStatusCmd(ctx, "set", nameOf(r.Key), pendingAs(claim, r), "nx", "get", "px", (s.window(of.Window) + pendingFor).Milliseconds())}
			pipe.Process(ctx, q.answer)
		}
	})
	for _, q := range asked {
		q.batch.Unsure = q.batch.Unsure || err != nil || q.answer.Err() == redis.Nil
	}
	if err != nil {
		return err
	}
	for _, q := range asked {
		h := &q.batch.Held[q.i]
		if q.answer.Err() == redis.Nil { // the key was free
			*h = keys.Held{Slot: q.batch.Slot, At: q.batch.At}
			if r := &q.batch.Records[q.i]; r.IsExact() {
				h.Place = r.At(0, 0)
			}
		} else if *h, err = parse(q.answer.Val(), q.batch.Slot.Topic); err != nil {
			s.errors.Add(1)
			s.unreadable.Do(func() {
				s.cfg.Log.Error("a key in the shared store can't be read; clients get an error for its record", zap.Error(err))
			})
			return err
		}
	}
	for _, b := range batches {
		b.Unsure = false
	}
	return nil
}

// window returns the window of a rule. It is given as in Batch.
func (s *Store) window(ofRule time.Duration) time.Duration { return cmp.Or(ofRule, s.cfg.Window) }

// once is a command that the client library must not send again after a lost answer. In between,
// somebody else may have filled the slot with one of the keys, and set another one free. The
// second answer would hide that.
type once struct{ *redis.StatusCmd }

// NoRetry implements redis.Cmder.
func (once) NoRetry() bool { return true }

// news says what became of the keys of a claim. Somebody else may have told the store already.
type news struct {
	claim  string // the value of those that are still pending in the slot
	names  []string
	values []any     // the new ones; empty for keys that are free again
	until  time.Time // the end of their window
	exact  bool      // their values may also be those of pendingAs
}

// mostUnsent is how many news may wait until the store learns of them. If there are more, the
// store is down, and their keys stay pending. Whoever sends such a record again finds out whether
// it is stored.
const mostUnsent = 10_000

// Settle records what became of the keys of a claim. mine reports whether they were claimed by
// this process. window is as in Batch.
func (s *Store) Settle(t *keys.Table, c *keys.Claim, mine bool, window time.Duration) {
	window = s.window(window)
	var names []string
	var values []any
	t.Settled(c, func(key keys.Key, at keys.Place, is bool) {
		value := ""
		if is {
			value = stored(at)
		}
		names, values = append(names, nameOf(key)), append(values, value)
		if is && mine {
			s.remember(key, at, time.UnixMilli(c.At).Add(window))
		}
	})
	s.addNews(news{pending(c.Slot, c.At), names, values, time.Now().Add(window), hasExact(c.Records())})
}

// Free sets the keys free that are pending in the slot of a batch. The slot must be closed, and empty.
func (s *Store) Free(b *Batch) {
	n := news{claim: pending(b.Slot, b.At), exact: hasExact(b.Records)}
	for _, r := range b.Records {
		if r.Key != (keys.Key{}) {
			n.names, n.values = append(n.names, nameOf(r.Key)), append(n.values, "")
		}
	}
	s.addNews(n)
}

func hasExact(all []keys.Record) bool {
	return slices.ContainsFunc(all, func(r keys.Record) bool { return r.IsExact() })
}

func (s *Store) addNews(all news) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// News are sent whole, so they must be short enough to be sent in time.
	for i := 0; i < len(all.names) && len(s.unsent) < mostUnsent; i += most {
		some, end := all, min(i+most, len(all.names))
		some.names, some.values = all.names[i:end], all.values[i:end]
		s.unsent = append(s.unsent, &some)
	}
}

// settle changes keys that are still pending in the same slot. If the store has lost a key, it
// learns again that the key is stored.
const settle = `for i, name in ipairs(KEYS) do
local was, is = redis.call('GET', name), ARGV[i + 2]
if is == '' then
if was == ARGV[1] then redis.call('DEL', name) end
elseif was == ARGV[1] or not was then redis.call('SET', name, is, 'PX', ARGV[2]) end
end
return 0`

// settleExact is settle for keys that may be pending with their content.
const settleExact = `for i, name in ipairs(KEYS) do
local was, is = redis.call('GET', name), ARGV[i + 2]
local pending = was == ARGV[1] or was and string.sub(was, 1, -9) == 'Q' .. string.sub(ARGV[1], 2)
if is == '' then
if pending then redis.call('DEL', name) end
elseif pending or not was then redis.call('SET', name, is, 'PX', ARGV[2]) end
end
return 0`

// tell adds the news to a pipeline. A command for a cluster can only have keys of the same node.
func (s *Store) tell(ctx context.Context, pipe redis.Pipeliner, n *news) {
	left, script := max(1, time.Until(n.until).Milliseconds()), settle
	if n.exact {
		script = settleExact
	}
	step := len(n.names)
	if s.cfg.Cluster {
		step = 1
	}
	for i := 0; i < len(n.names); i += step {
		pipe.Eval(ctx, script, n.names[i:i+step], append([]any{n.claim, left}, n.values[i:i+step]...)...)
	}
}

// takeNews takes the oldest news that the store does not know yet, until they have enough keys.
func (s *Store) takeNews(enough int) (some []*news) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for ; n < len(s.unsent) && enough > 0; n++ {
		enough -= len(s.unsent[n].names)
	}
	some, s.unsent = s.unsent[:n:n], append([]*news(nil), s.unsent[n:]...)
	return some
}

// catchUp tells the store what it does not know yet. All at once might take longer than an answer
// may, at every attempt.
func (s *Store) catchUp(ctx context.Context) error {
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

// send tells the store some news, and then asks more. If it fails, the news wait again.
func (s *Store) send(ctx context.Context, unsent []*news, more func(redis.Pipeliner)) error {
	pipe := s.client.Pipeline()
	for _, n := range unsent {
		s.tell(ctx, pipe, n)
	}
	more(pipe)
	within, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	cmds, err := pipe.Exec(within)
	if err == redis.Nil { // the answer for a key that was free
		err = nil
		for _, cmd := range cmds {
			if cmd.Err() != nil && cmd.Err() != redis.Nil {
				err = cmd.Err()
				break
			}
		}
	}
	if err == nil {
		return nil
	}
	s.mu.Lock()
	s.unsent = append(unsent, s.unsent...)
	s.mu.Unlock()
	if ctx.Err() != nil { // the client has gone
		return err
	}
	return s.failed(err)
}

// sinceName is the name under which the store notes since when it has lost no keys.
const sinceName = prefix + "since"

// look tells the store what it does not know yet, and finds out whether it answers. If the store
// was restarted without its keys, it gets them back now (see meet).
func (s *Store) look(ctx context.Context) {
	now, lost := time.Now().UnixMilli(), s.lost.Load()
	var since *redis.StringCmd
	// A write comes first. The library leaves a master that has become a replica only if that
	// refuses the first command.
	err := s.send(ctx, nil, func(pipe redis.Pipeliner) {
		if lost {
			pipe.Set(ctx, sinceName, now, 0)
		} else {
			pipe.SetNX(ctx, sinceName, now, 0)
		}
		since = pipe.Get(ctx, sinceName)
	})
	if err != nil || s.catchUp(ctx) != nil {
		return
	}
	if lost {
		s.lost.Store(false)
	}
	at, _ := since.Int64()
	if wasNew, wasDown := s.since.Swap(at) == 0, s.down.Swap(nil) != nil; wasNew || wasDown {
		s.cfg.Log.Info("the shared store of keys answers", zap.Strings("IDEMPOTENCY_STORE", s.cfg.Addresses))
	}
}
