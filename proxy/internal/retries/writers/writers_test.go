package writers

import (
	"testing"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/internal/produce/topics"
)

// A client writes to a partition over several connections. As long as another one may be open,
// what it has sent there may come again.
func TestWritersOfAPartition(t *testing.T) {
	open := map[dedup.Link]bool{1: true, 2: true, 3: true}
	w := new(Table).Joins("a")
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
		newest, alone := w.Begins(step.writes, topics.Partition{}, func(l dedup.Link) bool { return open[l] })
		if newest != step.newest || alone != step.alone {
			t.Fatalf("%+v: newest %v, alone %v", step, newest, alone)
		}
	}
}
