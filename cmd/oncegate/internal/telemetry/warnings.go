package telemetry

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Warnings are the notices on the status page that don't come from the proxy. Unlike those, they go
// away when their cause does. The zero value is ready for use.
type Warnings struct {
	mu      sync.Mutex
	byCause map[string]Notice
}

// Warning is a notice about Oncegate's settings or files.
type Warning struct {
	What, Remedy string
	Detail       string // such as an error; may be empty
}

// maxDetailLength limits a warning's detail, in bytes. The log has all of it.
const maxDetailLength = 500

// Show shows a warning, and replaces the last one with the same cause. It reports whether the page
// changes.
func (w *Warnings) Show(cause string, one Warning) (changed bool) {
	n := Notice{What: one.What, Remedy: one.Remedy, Since: time.Now(), For: []Subject{}}
	if len(one.Detail) > maxDetailLength {
		one.Detail = strings.ToValidUTF8(one.Detail[:maxDetailLength], "") + "…"
	}
	if one.Detail != "" {
		n.For = append(n.For, Subject{Detail: one.Detail})
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if old := w.byCause[cause]; old.What == n.What && slices.Equal(old.For, n.For) {
		return false
	}
	if w.byCause == nil {
		w.byCause = make(map[string]Notice)
	}
	w.byCause[cause] = n
	return true
}

// End removes the warning with this cause. It reports whether there was one.
func (w *Warnings) End(cause string) (ended bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ended = w.byCause[cause]
	delete(w.byCause, cause)
	return ended
}

// With returns the warnings together with other notices, the oldest first.
func (w *Warnings) With(notices []Notice) []Notice {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, cause := range slices.Sorted(maps.Keys(w.byCause)) {
		notices = append(notices, w.byCause[cause])
	}
	slices.SortStableFunc(notices, func(a, b Notice) int { return a.Since.Compare(b.Since) })
	return notices
}
