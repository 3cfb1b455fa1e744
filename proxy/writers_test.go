package proxy

import (
	"testing"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/writers"
)

// A connection that was alone must notice a newer one, even if its partition was forgotten meanwhile.
func TestSoloEnds(t *testing.T) {
	t.Parallel()
	for name, others := range map[string]int32{"remembered": 0, "forgotten": writers.MostPartitions} {
		t.Run(name, func(t *testing.T) {
			proxy, w := new(Proxy), new(writers.Table).Joins("a")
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
