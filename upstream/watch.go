package upstream

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/oncegate/oncegate/internal/kafka/leaders"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

const (
	// maxWatched is how many topics a refresh asks for. Usually the producers of a sidecar write
	// to only a few.
	maxWatched = 1000
	// watchRounds is the number of refresh intervals during which an unused topic is still asked for.
	watchRounds = 4
)

// watchlist holds the topics that clients write to.
type watchlist struct {
	round atomic.Int64 // refresh intervals since the start, as of the last refresh

	mu     sync.RWMutex
	topics map[string]*watched
}

type watched struct {
	used    atomic.Int64     // the round of the last use
	leaders []leaders.Leader // by partition, as they were last told; guarded by the list's mu
}

// Watch makes the next refreshes ask for the topic's id and leaders. That ends after four refresh
// intervals without a call of Watch, Written or Leader for it.
func (c *Cluster) Watch(name string) {
	w := &c.watch
	w.mu.RLock()
	t, full := w.topics[name], len(w.topics) == maxWatched
	w.mu.RUnlock()
	switch {
	case t != nil:
		c.use(t)
	case !full:
		w.add(name)
	}
}

func (w *watchlist) add(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.topics[name] == nil && len(w.topics) < maxWatched && len(name) <= wire.MaxTopicName && utf8.ValidString(name) {
		t := new(watched)
		t.used.Store(w.round.Load())
		w.topics[name] = t
	}
}

// Written works like Watch, but takes the bytes of a name in a request. It allocates nothing for a known topic.
func (c *Cluster) Written(name []byte) {
	w := &c.watch
	w.mu.RLock()
	t, full := w.topics[string(name)], len(w.topics) == maxWatched
	w.mu.RUnlock()
	switch {
	case t != nil:
		c.use(t)
	case !full:
		w.add(string(name))
	}
}

// use records that a topic is needed now. If the recent refreshes have left it out, it asks for a refresh.
func (c *Cluster) use(t *watched) {
	now := c.watch.round.Load()
	if t.used.Load() == now {
		return
	}
	lastUsed := t.used.Swap(now)
	if now-lastUsed > watchRounds {
		c.refreshSoon()
	}
}

// Leader returns the id of the broker that leads a partition of a watched topic, as far as the
// last refresh tells.
func (c *Cluster) Leader(topic string, index int32) (id int32, ok bool) {
	c.watch.mu.RLock()
	defer c.watch.mu.RUnlock()
	t := c.watch.topics[topic]
	if t == nil {
		return 0, false
	}
	c.use(t)
	if index < 0 || int(index) >= len(t.leaders) {
		return 0, false
	}
	return t.leaders[index].ID, true
}

// setLeaders records the leaders of a topic, if it is on the list.
func (w *watchlist) setLeaders(name string, told leaders.Topic) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if t := w.topics[name]; t != nil {
		t.leaders = told.Leaders
	}
}

// due starts a refresh, and returns the topics to ask for. Unused topics stay on the list with their
// last leaders, unless the list is more than half full.
func (w *watchlist) due(round int64) (names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// A use since the last refresh counts, however long ago that refresh was.
	previous := w.round.Swap(round)
	oldest := min(previous, round-watchRounds)
	unused := func(_ string, t *watched) bool { return t.used.Load() < oldest }
	if len(w.topics) > maxWatched/2 {
		maps.DeleteFunc(w.topics, unused)
	}
	for name, t := range w.topics {
		if !unused(name, t) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
