package defaults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/wait"
)

// drainTimeout is the default of DRAIN_TIMEOUT.
const drainTimeout = 20 * time.Second

// restartGates restarts every Oncegate with SIGTERM. Each has a busy producer, a consumer of the
// same library, and a member of another group that waits for a rebalance.
func (st *stage) restartGates(t *testing.T) {
	consumers := st.startConsumers(t)
	groups := 0
	st.play(t, situation{rounds: times(3), gateDown: true, strike: func(t *testing.T, pairs []*pair) {
		groups++
		st.holdRebalance(t, fmt.Sprint("rebalancing-", groups), pairs)
		var all sync.WaitGroup
		for _, p := range pairs {
			all.Go(func() { st.shutDown(t, p) })
		}
		all.Wait()
		for _, p := range pairs {
			p.gate.Restart(t)
		}
	}})
	ends := make(map[*side]map[int32]int64)
	for s := range consumers {
		s.mu.Lock()
		ends[s] = maps.Clone(s.ends)
		s.mu.Unlock()
	}
	st.awaitSides(t, "its consumer has read every record", func(s *side) bool { return consumers[s].hasRead(ends[s]) })
	for s, c := range consumers {
		if !c.hasRead(ends[s]) {
			t.Logf("%s ends at %v. %v", s.topic, ends[s], c)
		}
	}
}

// shutDown ends a pair's Oncegate in the middle of a burst of messages.
func (st *stage) shutDown(t *testing.T, p *pair) {
	const burst = 400
	st.hand(p, burst, small)
	wait.For(grace, func() bool { // if the producer is stuck, the round will tell
		unanswered, _, _ := p.through.state()
		return unanswered < burst
	})
	began := time.Now()
	if !p.gate.Terminate(longest) {
		p.gate.Kill()
	}
	// Errors are excused while Oncegate is down. So it must not stay down to wait for consumers.
	if took := time.Since(began); took >= drainTimeout || p.gate.Err() != nil {
		t.Errorf("%s: Oncegate took %.1f s to shut down, and ended with the error %v", p.Name, took.Seconds(), p.gate.Err())
	}
}

// holdRebalance returns when a JoinGroup request waits in each pair's Oncegate. The group waits
// for a member that is busy, for as long as Java's defaults allow.
func (st *stage) holdRebalance(t *testing.T, group string, pairs []*pair) {
	t.Helper()
	direct := connect(t, st.cluster.Bootstrap())
	eventually(t, "joining "+group, func(ctx context.Context) error { return join(ctx, direct, group) })
	for _, p := range pairs {
		member := connect(t, p.through.bootstrap, kgo.ClientID(p.Name))
		go func() { // it joins again after an error, as a consumer would
			for t.Context().Err() == nil && join(t.Context(), member, group) != nil {
				time.Sleep(time.Second)
			}
		}()
	}
	eventually(t, "a rebalance of "+group, func(ctx context.Context) error {
		described, err := st.cluster.Admin().DescribeGroups(ctx, group)
		g := described[group]
		for _, p := range pairs {
			joined := slices.ContainsFunc(g.Members, func(m kadm.DescribedGroupMember) bool { return m.ClientID == p.Name })
			if !joined || g.State != "PreparingRebalance" {
				return errors.Join(err, fmt.Errorf("its state is %q, and no member behind the Oncegate of %s waits", g.State, p.Name))
			}
		}
		return nil
	})
}

func join(ctx context.Context, client *kgo.Client, group string) error {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.ProtocolType, req.Protocols = group, "test", []kmsg.JoinGroupRequestProtocol{{Name: "any"}}
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 300_000, 300_000
	for {
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		if resp.ErrorCode != kerr.MemberIDRequired.Code {
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		req.MemberID = resp.MemberID
	}
}

// consumer knows how far a group has read without a gap. It may read records again.
type consumer struct {
	mu   sync.Mutex
	next map[int32]int64 // by partition

	// These tell a slow consumer from one that has stopped, or has skipped a record.
	beyondGap  int
	lastReadAt time.Time
}

func (c *consumer) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("Its consumer is at %v, has read %d records beyond a gap, and its last one %.1f s ago",
		c.next, c.beyondGap, time.Since(c.lastReadAt).Seconds())
}

func (c *consumer) read(partition int32, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastReadAt = time.Now()
	if next, begun := c.next[partition]; !begun || offset == next {
		c.next[partition] = offset + 1
	} else if offset > next {
		c.beyondGap++
	}
}

func (c *consumer) hasRead(ends map[int32]int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for partition, end := range ends {
		if c.next[partition] < end {
			return false
		}
	}
	return true
}

// startConsumers gives each side a consumer group on its topic. It returns when all have committed
// an offset for each partition. Before that, most libraries would skip to the end after a rebalance.
func (st *stage) startConsumers(t *testing.T) map[*side]*consumer {
	t.Helper()
	consumers := make(map[*side]*consumer)
	for _, p := range st.playing() {
		for _, s := range p.sides() {
			c := &consumer{next: make(map[int32]int64)}
			program, err := p.ConsumeUntuned(t.Context(), s.bootstrap, s.topic, c.read)
			must(t, err)
			s.watch(t, program)
			consumers[s] = c
		}
	}
	st.awaitSides(t, "its consumer has committed offsets", func(s *side) bool {
		offsets, err := st.cluster.Admin().FetchOffsets(t.Context(), s.topic)
		return err == nil && len(offsets[s.topic]) == st.partitions
	})
	return consumers
}
