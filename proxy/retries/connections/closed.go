package connections

import (
	"slices"

	"github.com/oncegate/oncegate/dedup"
)

// NoteClosed records that a client has closed a connection. It stays listed for as long as isBusy returns true for it.
// isBusy must take no lock.
func (ws *Table) NoteClosed(client string, link dedup.Link, isBusy func(dedup.Link) bool) {
	w := ws.find(client)
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	at, _ := slices.BinarySearch(w.closed, link)
	w.closed = slices.Insert(w.closed, at, link)
	w.keepBusy(isBusy)
}

// Closed returns the closed connections that are still busy, oldest first. Usually there is none, and it takes no lock.
func (w *Writer) Closed(isBusy func(dedup.Link) bool) []dedup.Link {
	if !w.hasClosed.Load() {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.keepBusy(isBusy)
	return slices.Clone(w.closed)
}

// keepBusy removes the other connections from closed. The caller holds mu.
func (w *Writer) keepBusy(isBusy func(dedup.Link) bool) {
	w.closed = slices.DeleteFunc(w.closed, func(link dedup.Link) bool { return !isBusy(link) })
	w.hasClosed.Store(len(w.closed) > 0)
}

// IsFollowed reports whether a newer connection of a client has written to one of a connection's partitions.
func (ws *Table) IsFollowed(client string, link dedup.Link) bool {
	w := ws.find(client)
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range w.writes {
		if at.hasOther(link) {
			return true
		}
	}
	return false
}
