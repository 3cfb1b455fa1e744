package counts

import (
	"maps"
	"slices"
	"sync"
)

// Topics collects names of topics until somebody takes them. The zero value is ready for use.
type Topics struct {
	mu    sync.RWMutex
	names map[string]struct{}
}

// maxTopics limits the memory if nobody takes the names.
const maxTopics = 10_000

// Add adds a name. It allocates nothing for one that it has.
func (t *Topics) Add(name string) {
	t.mu.RLock()
	_, has := t.names[name]
	isFull := len(t.names) >= maxTopics
	t.mu.RUnlock()
	if has || isFull || name == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.names == nil {
		t.names = make(map[string]struct{})
	}
	t.names[name] = struct{}{}
}

// Take returns the names in no order, and forgets them.
func (t *Topics) Take() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	names := slices.Collect(maps.Keys(t.names))
	clear(t.names)
	return names
}
