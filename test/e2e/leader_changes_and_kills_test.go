package e2e

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/tier"
)

// slowAcks delays every answer while brokers or Oncegate are killed. So some
// acknowledgements are always on their way, and get lost.
const slowAcks = "seed=1 delay=40ms delay-ack=1"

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

// A broker is killed, and starts again after the others have taken over.
func TestBrokerKilledWhileProducing_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	s := scenario{
		cluster: mortal.Get(t), clients: clients, records: 2000, pace: 40 * time.Millisecond,
		near: slowAcks, far: slowAcks, leadersMove: true,
		disturb: func(t *testing.T, r *run) {
			b := r.cluster.Broker(r.cluster.Leader(t, r.topic, 0))
			b.Kill()
			time.Sleep(time.Second)
			if err := b.Start(); err != nil {
				t.Error(err)
			}
		},
	}
	s.control(t)
	s.through(t, "oncegate", nil)
}

// Oncegate is killed or shut down normally, and started again, three times. In the control
// run, all connections break as often.
func TestOncegateEndsWhileProducing_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	s := scenario{
		cluster: newest.Get(t), clients: clients, records: 2000, pace: 40 * time.Millisecond,
		near: slowAcks, far: slowAcks,
	}
	three := func(end func(*testing.T, *run)) func(*testing.T, *run) {
		return func(t *testing.T, r *run) {
			for range 3 {
				end(t, r)
				time.Sleep(300 * time.Millisecond)
			}
		}
	}
	s.disturb = three(func(t *testing.T, r *run) {
		for _, p := range r.proxies {
			p.CutAll()
		}
	})
	s.control(t)
	s.disturb = three(func(t *testing.T, r *run) {
		r.gate.Kill()
		r.gate.Restart(t)
	})
	s.through(t, "killed", nil)
	s.disturb = three(func(t *testing.T, r *run) {
		if !r.gate.Terminate(30*time.Second) || r.gate.Err() != nil {
			t.Errorf("after SIGTERM: running %v, ended %v", r.gate.Running(), r.gate.Err())
		}
		r.gate.Restart(t)
	})
	s.through(t, "terminated", nil)
}
