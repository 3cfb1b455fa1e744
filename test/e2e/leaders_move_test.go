package e2e

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/tier"
)

// Leaders move while acknowledgements get lost. The clients of the control run, which use
// Kafka directly, suffer both too.
func TestLeadersMoveWhileProducing_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	s := scenario{
		cluster: newest.Get(t), clients: clients, records: 2000, pace: 40 * time.Millisecond,
		near: lostAcks, far: lostAcks, leadersMove: true,
		disturb: func(t *testing.T, r *run) {
			for range 2 {
				for p := range int32(partitions) {
					r.cluster.MoveLeader(t, r.topic, p)
				}
			}
		},
	}
	s.control(t)
	s.through(t, "oncegate", nil)
}
