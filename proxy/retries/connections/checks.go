package connections

import (
	"slices"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// checks remembers which of a client's connections were checked for their end in the current period. A check takes
// several system calls, so all partitions share it.
type checks struct {
	period uint64 // counts from 1
	began  int64
	done   map[dedup.Link]bool
}

// advance begins a new period if the current one has lasted for pause.
func (c *checks) advance(now, pause int64) {
	if c.period == 0 || now-c.began >= pause {
		*c = checks{period: c.period + 1, began: now, done: make(map[dedup.Link]bool)}
	}
}

// Sharing returns the connections that share one of the partitions with another, each once. Unless always is set, it leaves
// out those that it has returned in the current period, which lasts for pause.
func (w *Writer) Sharing(partitions []topics.Partition, always bool, now, pause int64) (links []dedup.Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checks.advance(now, w.stretch(pause))
	for _, to := range partitions {
		at := w.writes[to]
		if len(at.others) == 0 || !always && at.listedIn == w.checks.period {
			continue
		}
		at.listedIn = w.checks.period
		w.writes[to] = at
		for _, link := range w.suspects(&at) {
			if always || !w.checks.done[link] {
				w.checks.done[link] = true
				links = append(links, link)
			}
		}
	}
	slices.Sort(links)
	return slices.Compact(links)
}

// stretch makes a pause longer for a crowd, so that the checks take the same share of the time.
func (w *Writer) stretch(pause int64) int64 {
	return pause * int64(1+len(w.backlogs)/crowd)
}

// suspects returns a partition's connections. Of a crowd, it returns only those with a backlog.
func (w *Writer) suspects(at *writing) (links []dedup.Link) {
	if len(at.others) <= crowd {
		return at.all()
	}
	for link := range w.backlogs {
		if link == at.newest || at.hasOther(link) {
			links = append(links, link)
		}
	}
	return links
}

// NoteBacklog records whether a client's connection has so many unread requests that they may hide its end.
func (ws *Table) NoteBacklog(client string, link dedup.Link, has bool) {
	w := ws.find(client)
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !has {
		delete(w.backlogs, link)
		return
	}
	if w.backlogs == nil {
		w.backlogs = make(map[dedup.Link]bool)
	}
	w.backlogs[link] = true
}
