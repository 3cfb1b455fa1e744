package connections

import (
	"testing"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// A client writes to a partition over several connections. As long as another one may be open,
// what it has sent there may come again.
func TestWritersOfAPartition(t *testing.T) {
	open := map[dedup.Link]bool{1: true, 2: true, 3: true}
	w := new(Table).Joins("a", nil)
	for _, step := range []struct {
		closes        dedup.Link
		writes        dedup.Link
		newest, alone bool
	}{
		{writes: 1, newest: true, alone: true},
		{writes: 1, newest: true, alone: true},
		{writes: 3, newest: true, alone: false},
		{writes: 1, newest: false, alone: false},
		{writes: 2, newest: false, alone: false},
		{closes: 1, writes: 3, newest: true, alone: false},
		{closes: 2, writes: 3, newest: true, alone: true},
		{writes: 3, newest: true, alone: true},
	} {
		delete(open, step.closes)
		newest, alone := w.Begin(step.writes, topics.Partition{}, func(l dedup.Link) bool { return open[l] })
		if newest != step.newest || alone != step.alone {
			t.Fatalf("%+v: newest %v, alone %v", step, newest, alone)
		}
	}
}

// However many connections write to a partition, a request looks at few of them. It finds the one with a backlog.
func TestRequestsOfACrowd(t *testing.T) {
	const count, backlogged = 5000, dedup.Link(77)
	var table Table
	w, at, looks := table.Joins("a", nil), topics.Partition{}, 0
	isOpen := func(dedup.Link) bool { looks++; return true }
	request := func(link dedup.Link, broker any, isNew bool) {
		w.Begin(link, at, isOpen)
		looks += len(w.Sharing([]topics.Partition{at}, isNew, int64(link), 1)) + len(w.MovedFrom(at, broker, isNew))
	}
	for link := range dedup.Link(count) {
		request(link+1, "old", true)
	}
	for link := range dedup.Link(count) { // after an election, every other one has moved
		request(link+1, link%2 == 0, false)
	}
	if looks > 5*2*count {
		t.Errorf("%d requests have looked at %d connections", 2*count, looks)
	}
	table.NoteBacklog("a", backlogged, true)
	if got := w.Sharing([]topics.Partition{at}, true, 0, 1); len(got) != 1 || got[0] != backlogged {
		t.Errorf("beside a new connection: %v", got)
	}
	table.NoteBacklog("a", backlogged, false)
	if got := w.Sharing([]topics.Partition{at}, true, 0, 1); got != nil {
		t.Errorf("after the backlog: %v", got)
	}
	if _, alone := w.Begin(count, at, func(dedup.Link) bool { return false }); !alone {
		t.Error("the others are closed, and the last one is not alone")
	}
}
