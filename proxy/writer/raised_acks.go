package writer

import (
	"context"
	"time"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/writer/followers"
)

// slowReplicaAfter is more than a busy broker takes, and less than the shortest timeout that is common in clients.
const slowReplicaAfter = 3 * time.Second

// noticeSlowReplica names the price of raised acks, if w's oldest batch has paid it. code is the leader's response to
// that batch. The wait for a new leader does not count, since the client would have it with Kafka alone, too.
func (s *Set) noticeSlowReplica(w *Writer, code int16, now int64) {
	isSlow := code == wire.None && w.core.Silence(now) >= int64(slowReplicaAfter)
	// A leader answers REQUEST_TIMED_OUT if it has waited in vain for its followers.
	if !isSlow && code != wire.RequestTimedOut || len(w.core.Parts()) == 0 {
		return
	}
	oldest := w.core.Parts()[0].Part
	if !oldest.AcksRaised || oldest.Request == nil || oldest.usesAcks0() {
		return
	}
	hasRule := w.job != nil || oldest.Request.Batches[oldest.Index].HasRule // it needs acks=all, whatever RAISE_ACKS says
	if hasRule || len(s.cfg.Cluster.Brokers()) < 2 {
		return
	}
	s.client.NoticeOnce(notices.Notice{Kind: notice.SlowReplica, Topic: w.Name})
}

// WatchFollowers must run for as long as clients write.
func (c *Config) WatchFollowers(ctx context.Context) { c.followers.Watch(ctx, c.Cluster, &c.Leaders) }

func (w *Writer) leaderAt(l *link) followers.Leader {
	return followers.Leader{Topic: w.Name, TopicID: w.TopicID, Node: l.node}
}

// FollowersLag reports whether a partition gets acks=1 at its client's broker, since its followers lag.
func (s *Set) FollowersLag(w *Writer) bool {
	return s.cfg.followers.Lag(followers.Leader{Topic: w.Name, TopicID: w.TopicID, Node: s.client.Endpoint.Node}, w.Index)
}

// noteFollowers learns from the response to a batch that may be lowered, before the core decides on it.
func (s *Set) noteFollowers(out *outgoing, l *link, a *wire.PartitionResponse) {
	w, all := out.writer, &s.cfg.followers
	switch isLowered := out.acks == 1; {
	case isLowered && a.ErrorCode == wire.None:
		all.NoteStored(w.leaderAt(l), w.Index, a.BaseOffset)
	case !isLowered && produceerr.BlamesFollowers(a.ErrorCode):
		all.NoteMissed(w.leaderAt(l), w.Index)
		w.core.FollowersLag = all.Lag(w.leaderAt(l), w.Index)
	}
}
