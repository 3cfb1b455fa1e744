package proxy

import (
	"testing"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/topics"
)

// A client writes to a partition over several connections. As long as another one may be open,
// what it has sent there may come again.
func TestWritersOfAPartition(t *testing.T) {
	open := map[dedup.Link]bool{1: true, 2: true, 3: true}
	w := &writer{writes: make(map[topics.Partition]writing)}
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
		newest, alone := w.begins(step.writes, topics.Partition{}, func(l dedup.Link) bool { return open[l] })
		if newest != step.newest || alone != step.alone {
			t.Fatalf("%+v: newest %v, alone %v", step, newest, alone)
		}
	}
}

// A connection that was alone must notice a newer one, even if its partition was forgotten meanwhile.
func TestSoloEnds(t *testing.T) {
	for name, others := range map[string]int32{"remembered": 0, "forgotten": mostPartitions} {
		t.Run(name, func(t *testing.T) {
			proxy, w := new(Proxy), &writer{writes: make(map[topics.Partition]writing)}
			connect := func(link dedup.Link) *requests {
				s := &requests{session: &session{proxy: proxy, link: link}}
				s.writer = w
				proxy.links.Store(link, s.session)
				return s
			}
			isSolo := func(s *requests, partition int32) bool {
				p := &pending{stamps: make([]stamped, 1)}
				p.stamps[0].Place = stamp.Place{Client: "a", Partition: partition}
				newest, alone := s.begins(p)
				return newest && alone
			}
			older, newer := connect(1), connect(2)
			expect(t, "at first", isSolo(older, 0), true)
			for i := range others {
				isSolo(newer, 1+i)
			}
			isSolo(newer, 0)
			for range 2 {
				expect(t, "beside a newer connection", isSolo(older, 0), false)
			}
		})
	}
}
