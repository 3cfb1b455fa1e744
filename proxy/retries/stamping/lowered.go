package stamping

import (
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// While followers fail, the writer stores batches with their client's acks=1; see writer/core/followers.go. Such a batch can
// vanish with its leader. So its copy gets the state Taken, and answers a retry only once the log shows it.

// MayLower reports whether batch i of the current request goes with its own acks=1 while the followers fail. Ids count as stored,
// so they need all replicas. Where brokers check no sequence numbers, only a search keeps a batch from being stored twice,
// and it can't see what the followers lack. Redpanda's leader steps down when an idempotent write times out (its rm_stm.cc), so
// a short timeout would cause an election for everybody.
func (s *Step) MayLower(p *step.Request, i int) bool {
	return s.cfg.LowerAcks && p.HasAcks1 && !p.Batches[i].HasRule && !s.cfg.Dialer.Emulates() && !s.set.IsRedpanda()
}

// allowLowering lets a part wait only briefly for the followers.
func allowLowering(part *writer.Part) {
	part.MayLower, part.TimeoutMillis = true, core.FollowersTimeout
}

// searchFrom returns the offset at which the search for a stored part begins.
func searchFrom(part *writer.Part) int64 {
	return max(step.UnknownOffset, part.WrittenAt-int64(part.Before))
}

// isNewWhileFollowersLag reports whether a batch is stored without a search, which could only fail now. Nothing proves that it is a
// retry. The equal messages of a program that gives up soon would otherwise all wait for one copy, and be lost.
func (s *Step) isNewWhileFollowersLag(p *step.Request, r *retry) bool {
	if !s.MayLower(p, r.index) || !s.set.FollowersLag(s.taken[r.index]) {
		return false
	}
	return s.cfg.Receipts.Compare(p.Stamps[r.index].Place, r.digests) != stamp.Proven
}

// leaderSuffices reports whether the followers have had their time to get copy c, which batch i retries. Its client would get
// errors until they are back, and could lose or reorder the messages behind it. So a copy that only the leader has counts.
func (s *Step) leaderSuffices(p *step.Request, i int, c *stamp.Copy) bool {
	return s.MayLower(p, i) && (ageOf(c) > core.FollowersTimeout*time.Millisecond || s.set.FollowersLag(s.taken[i]))
}

func ageOf(c *stamp.Copy) time.Duration { return time.Since(time.UnixMilli(c.Since())) }
