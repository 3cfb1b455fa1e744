package stamping

import (
	"testing"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/retries/writers"
)

// A connection that was alone must notice a newer one, even if its partition was forgotten meanwhile.
func TestSoloEnds(t *testing.T) {
	t.Parallel()
	for name, others := range map[string]int32{"remembered": 0, "forgotten": writers.MaxPartitions} {
		t.Run(name, func(t *testing.T) {
			cfg, w := &Config{Common: new(step.Common)}, new(writers.Table).Joins("a")
			connect := func(link dedup.Link) *Step {
				s := &Step{cfg: cfg, client: &step.Client{Link: link}, identity: w}
				cfg.Clients.Add(s.client)
				return s
			}
			isSolo := func(s *Step, partition int32) bool {
				p := &step.Request{Stamps: make([]step.Stamp, 1)}
				p.Stamps[0].Place = stamp.Place{Client: "a", Partition: partition}
				newest, alone := s.registerWrite(p)
				return newest && alone
			}
			older, newer := connect(1), connect(2)
			if !isSolo(older, 0) {
				t.Error("it is not alone at first")
			}
			for i := range others {
				isSolo(newer, 1+i)
			}
			isSolo(newer, 0)
			for range 2 {
				if isSolo(older, 0) {
					t.Error("it is alone beside a newer connection")
				}
			}
		})
	}
}
