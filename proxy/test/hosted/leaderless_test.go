package hosted

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/stats"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// bothSigns runs a test with Kafka's sign of a missing leader, and with Redpanda's. lose takes the leaders from some
// partitions, and gives the others theirs.
func bothSigns(t *testing.T, test func(t *testing.T, s *side, lose func(partitions ...int32))) {
	for clusterID, set := range map[string]func(*habits, []int32){
		"kafka":      func(h *habits, some []int32) { h.leaderless = some },
		"redpanda.1": func(h *habits, some []int32) { h.denied = some },
	} {
		t.Run(clusterID, func(t *testing.T) {
			withAndWithoutRule(t, func(t *testing.T, b *Bubble, rule func(*proxy.Config)) {
				s := through(b, habits{clusterID: clusterID}, rule)
				if s.rig.IDs != nil { // until then, all writes wait
					Eventually(t, "the ids are read", func() bool { return s.rig.IDStats().Whole > 50*time.Minute })
				}
				test(t, s, func(some ...int32) { s.change(func(h *habits) { set(h, some) }) })
			})
		})
	}
}

func message(partition int32, id string, hasKey bool) Batch {
	b := WithIDs(partition, id)
	b.Keyed, b.Timestamp = hasKey, Recent
	return b
}

// expectErrorSoon fails unless the first request gets NOT_LEADER_OR_FOLLOWER after two seconds, or a little more.
func expectErrorSoon(t *testing.T, send func() []Answer) {
	t.Helper()
	began := time.Now()
	Expect(t, "error", send()[0].Code, wire.NotLeaderOrFollower)
	if took := time.Since(began); took < 2*time.Second || took > 3*time.Second {
		t.Errorf("the error has come after %v", took)
	}
}

// The response for a healthy partition waits behind that for one without a leader.
func TestOthersAreHeldUp(t *testing.T) {
	t.Parallel()
	bothSigns(t, func(t *testing.T, s *side, lose func(...int32)) {
		c := s.rig.Dial(t)
		lose(0)
		expectErrorSoon(t, func() []Answer {
			got := c.Burst(ProduceRequest(9, -1, message(0, "a", true)), ProduceRequest(9, -1, message(1, "b", true)))
			Expect(t, "the healthy partition", got[1], []Answer{{1, 0, 0}})
			return got[0]
		})
	})
}

// A client with one request in flight keeps its batches for the healthy partition to itself.
func TestOthersWaitInTheClient(t *testing.T) {
	t.Parallel()
	bothSigns(t, func(t *testing.T, s *side, lose func(...int32)) {
		c := s.rig.Dial(t)
		Expect(t, "the healthy partition", c.Produce(ProduceRequest(9, -1, message(1, "a", true)))[0].Code, 0)
		lose(0)
		expectErrorSoon(t, func() []Answer { return c.Produce(ProduceRequest(9, -1, message(0, "b", true))) })
	})
}

// Records without keys can go to another partition. Those with keys gain nothing by an error.
func TestOnlyRecordsWithKeysWait(t *testing.T) {
	t.Parallel()
	bothSigns(t, func(t *testing.T, s *side, lose func(...int32)) {
		lose(0)
		keyed, req := s.rig.DialAs(t, s.addr, "keyed"), ProduceRequest(9, -1, message(0, "a", true))
		id := keyed.Send(req)
		expectErrorSoon(t, func() []Answer { return s.rig.Dial(t).Produce(ProduceRequest(9, -1, message(0, "b", false))) })
		time.Sleep(5 * time.Second)
		lose()
		Expect(t, "the record with a key", AnswersOf(keyed.Receive(req, id)), []Answer{{0, 0, 0}})
	})
}

// The only broker restarts. No partition has a leader, and they don't come back in the same instant.
func TestNoPartitionHasALeader(t *testing.T) {
	t.Parallel()
	bothSigns(t, func(t *testing.T, s *side, lose func(...int32)) {
		p := s.producer()
		p.stream(time.Second, Partitions)
		lose(0, 1, 2, 3)
		p.stream(5*time.Second, Partitions)
		lose(2, 3)
		p.stream(time.Second, Partitions)
		lose()
		Expect(t, "harm", p.finish(), harm{})
		s.rig.Stats().Clients.Each(func(_ string, counts stats.ClientCounts) {
			Expect(t, "errors for the client", counts.Errors, nil)
		})
	})
}

// After an election, a busy Kafka broker needs seconds to take over. One that never does must not hold up the client.
func TestNewLeaderIsSlow(t *testing.T) {
	t.Parallel()
	for delay, want := range map[time.Duration]int16{9 * time.Second: wire.None, 11 * time.Second: wire.NotLeaderOrFollower} {
		t.Run(delay.String(), func(t *testing.T) {
			withAndWithoutRule(t, func(t *testing.T, b *Bubble, rule func(*proxy.Config)) {
				s := through(b, habits{denied: []int32{0}}, rule)
				c, req := s.rig.Dial(t), ProduceRequest(9, -1, message(0, "a", false))
				id := c.Send(req)
				time.Sleep(delay)
				s.change(func(h *habits) { h.denied = nil })
				Expect(t, "error", AnswersOf(c.Receive(req, id))[0].Code, want)
			})
		})
	}
}
