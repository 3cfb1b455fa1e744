package telemetry

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Warnings are the notices on the status page that don't come from the proxy. They go away when
// their source ends them. The zero value is ready for use.
type Warnings struct {
	mu      sync.Mutex
	byCause map[string]sign
}

// Warning is a notice about Oncegate's settings or files.
type Warning struct {
	What, Remedy string
	Detail       string // such as an error; may be empty
}

// maxDetailLength limits a warning's detail, in bytes. The log has all of it.
const maxDetailLength = 500

func shortened(detail string) string {
	if len(detail) <= maxDetailLength {
		return detail
	}
	return strings.ToValidUTF8(detail[:maxDetailLength], "") + "…"
}

// Show shows a warning, and replaces the last one with the same cause. It reports whether the page
// changes.
func (w *Warnings) Show(cause string, one Warning) (changed bool) {
	n := sign{Subject: Subject{Detail: shortened(one.Detail)}, what: one.What, remedy: one.Remedy, since: time.Now()}
	w.mu.Lock()
	defer w.mu.Unlock()
	if old := w.byCause[cause]; old.what == n.what && old.Subject == n.Subject {
		return false
	}
	if w.byCause == nil {
		w.byCause = make(map[string]sign)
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

// signs returns the warnings that are shown.
func (w *Warnings) signs(now time.Time) (all []sign) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, cause := range slices.Sorted(maps.Keys(w.byCause)) {
		one := w.byCause[cause]
		one.last = now
		all = append(all, one)
	}
	return all
}
