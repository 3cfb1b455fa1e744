package writer

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer/core"
	"github.com/oncegate/oncegate/upstream"
)

// A writer begins at its client's broker. After an error it goes to the broker that the error names (KIP-951), or it
// asks for metadata. The client may stay on the old broker's port.
//
// The times in this file only control how often Oncegate asks, and when it gives up.

// route is a writer's way to its leader.
type route struct {
	link     *link // where the next batch goes; nil if there is none
	sentOn   *link // where the last batch went, or waits to go
	queuedOn *link // the one in whose queue it is, or nil
	leftLink *link // the one that it has left after its last error

	leader      int32 // −1 if it is not known
	leaderEpoch int32 // the highest that was seen, or −1
	leaderAddr  string

	seeks    bool // it waits for metadata
	attempts int  // errors and fruitless lookups since the last progress
	// troubleSince is when the first of them came, or 0. refusal is the last one if a broker gave it, and nil otherwise.
	troubleSince int64
	refusal      *wire.PartitionResponse
	lackingSince int64 // when a backlog has first found too few replicas since the last progress, or 0
	leaderless   core.Leaderless
	unreachable  core.Unreachable
}

func (r *route) noteProgress() {
	r.seeks, r.attempts, r.refusal = false, 0, nil
	r.troubleSince, r.lackingSince = 0, 0
	r.leaderless, r.unreachable, r.leftLink = core.Leaderless{}, core.Unreachable{}, nil
}

// isConnecting reports whether a writer waits for a new link.
func (w *Writer) isConnecting() bool {
	return w.link != nil && !w.link.isHome && !w.link.confirmed[w.Topic]
}

// linkFor returns the link on which a writer can send now, or nil. If there is none, one is on its way.
func (s *Set) linkFor(w *Writer) *link {
	l := w.link
	if l != nil && l.isOver {
		// The batches in flight on the old link must get their responses first. A newer one could overtake them.
		if w.core.InFlight() > 0 {
			return nil
		}
		l = nil
	}
	// A broker is tried before metadata is asked for, since the client has chosen its broker as the leader.
	switch {
	case l != nil:
	case w.seeks:
		return nil
	case w.leader < 0 && s.home != nil && !s.home.isOver:
		l = s.home
	case s.client.SASLPassthrough.Load() || w.Name == "":
		s.fail(w, lost)
		return nil
	case w.leader >= 0:
		l = s.connect(w.leader, w.leaderAddr)
	case w.attempts == 0:
		l = s.connect(s.client.Endpoint.Node, s.client.Endpoint.Addr())
	default:
		s.awaitMetadata(w)
		return nil
	}
	w.link = l
	if !l.isHome && !l.confirmed[w.Topic] {
		s.confirm(l, w)
		return nil
	}
	return l
}

// confirm asks the broker of a new link whether a writer's topic is still the same. In another topic or a wiped
// cluster, the writer's stamps could belong to somebody else.
func (s *Set) confirm(l *link, w *Writer) {
	if _, isAsked := l.confirmed[w.Topic]; isAsked {
		return
	}
	l.confirmed[w.Topic] = false
	l.ask(aboutTopics([]string{w.Name}, w.TopicID != kafkaid.NoTopicID), func(resp kmsg.Response) {
		meta, ok := resp.(*kmsg.MetadataResponse)
		if !ok || len(meta.Topics) != 1 {
			l.cut()
			return
		}
		delete(l.confirmed, w.Topic)
		isSame := w.refusalIn(&meta.Topics[0]) == wire.None
		if isSame {
			l.confirmed[w.Topic] = true
		}
		s.learn(meta, func(other *Writer) bool { return other.link == l })
		for _, other := range slices.Clone(s.busy) {
			if !isSame && other.link == l && other.Topic == w.Topic {
				s.seek(other, lost, true, s.cfg.Clock.Now())
			}
		}
		s.setAllReady()
	})
}

// aboutTopics returns a Metadata request. Brokers that have topic ids also tell the leaders' epochs.
func aboutTopics(names []string, withIDs bool) *kmsg.MetadataRequest {
	const withoutCreating, withTopicIDs = 4, 10
	if withIDs {
		return upstream.AboutTopics(withTopicIDs, names)
	}
	return upstream.AboutTopics(withoutCreating, names)
}

// seek is called when a writer has to try again. a is the error that its client would have got.
func (s *Set) seek(w *Writer, a wire.PartitionResponse, isLost bool, now int64) {
	if !w.core.Retries || w.core.IsFailing() {
		s.fail(w, a)
		return
	}
	w.attempts++
	w.refusal = nil
	if !isLost {
		w.refusal = &a
	}
	if !isLost && produceerr.DeniesLeading(a.ErrorCode) && w.sentOn != nil {
		w.leaderless.Denied(w.sentOn.node, now)
	}
	// A leader that is merely slow is waited for as long as the client waits.
	if w.troubleSince == 0 || !isLost && a.ErrorCode == wire.RequestTimedOut {
		w.troubleSince = now
	}
	old := w.link
	w.link, w.leftLink = nil, cmp.Or(old, w.leftLink)
	switch {
	case s.giveUpIfLate(w, now):
	case w.followHint(a.Details):
		s.linkFor(w) // it connects while the other responses come
	case isLost && w.attempts == 1 && old != nil && old.isOpen: // most likely, only the connection has broken
		w.link = s.connect(old.node, s.addrOf(old))
	default:
		s.awaitMetadata(w)
	}
}

// noteUnreachable is called when a writer can't connect to its broker.
//
// A failing writer passes each error on at once. But this is no broker's error, and with Kafka alone, the client could not
// even send. So its connection is closed. Otherwise it would use up its retries, and never look for another leader. After 26
// such errors, librdkafka's idempotent producer can end for good.
func (s *Set) noteUnreachable(w *Writer, now int64) {
	if w.core.IsFailing() && w.core.Retries && !s.hasAcks0.Load() {
		s.abandon()
		return
	}
	s.seek(w, lost, true, now)
}

func (s *Set) addrOf(l *link) string {
	if l.isHome {
		return s.client.Endpoint.Addr()
	}
	return l.addr
}

// followHint takes the leader that an error names. It reports whether that was news.
func (w *Writer) followHint(d *wire.Details) bool {
	if d == nil || d.Partition == nil {
		return false
	}
	hint := d.Partition.CurrentLeader
	for _, b := range d.Brokers {
		if b.NodeID == hint.LeaderID && hint.LeaderEpoch > w.leaderEpoch {
			w.leader, w.leaderEpoch, w.leaderAddr = hint.LeaderID, hint.LeaderEpoch, addr(b.Host, b.Port)
			w.seeks = false
			return true
		}
	}
	return false
}

func addr(host string, port int32) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }

// giveUpIfLate ends a writer's attempts after Patience, and reports whether it did. The client gets the broker's last
// error. If no broker was reached, its connection is closed, as Kafka's would be.
func (s *Set) giveUpIfLate(w *Writer, now int64) bool {
	if w.troubleSince == 0 || s.isAbandoned || now-w.troubleSince < int64(s.Patience()) || w.core.InFlight() > 0 {
		return false
	}
	s.cfg.Stats.GaveUp.Add(1)
	notice.GaveUp.Log(s.client.Log(), zap.Duration("after", s.Patience()))
	s.client.NoteUnanswered(w.Name, w.Index, s.Patience())
	if w.refusal != nil {
		s.fail(w, *w.refusal)
		return true
	}
	s.abandon()
	return true
}

// awaitMetadata makes the set ask for a writer's leader.
func (s *Set) awaitMetadata(w *Writer) {
	w.seeks = true
	if w.troubleSince == 0 && w.link == nil {
		w.troubleSince = s.cfg.Clock.Now()
	}
	if s.locating == nil {
		news := make(chan struct{}, 1)
		s.locating = news
		s.background(func() { s.locate(news) })
	} else if w.attempts <= 1 {
		select {
		case s.locating <- struct{}{}:
		default:
		}
	}
}

// The pauses between a writer's attempts double from firstPause to longestPause.
const (
	firstPause   = 10 * time.Millisecond
	longestPause = 500 * time.Millisecond
)

// locate asks for metadata until no writer seeks its leader. news ends a pause.
func (s *Set) locate(news <-chan struct{}) {
	for {
		s.conn.Lock()
		q, attempts := s.question()
		if q.names == nil || s.ctx.Err() != nil {
			s.locating = nil
			s.conn.Unlock()
			return
		}
		s.conn.Unlock()
		if q.isRepeat = attempts > 1; q.isRepeat {
			select {
			case <-time.After(min(firstPause<<min(attempts-2, 10), longestPause)):
			case <-news:
				continue
			case <-s.ctx.Done():
				continue
			}
		}
		all := s.cfg.lookups.ask(s.ctx, s.cfg.Cluster, q)
		s.change(func() { s.located(q.names, all) })
	}
}

// question returns what the seeking writers need to know, and the fewest attempts among them.
func (s *Set) question() (q question, attempts int) {
	lacksLeader := false
	for _, w := range s.busy {
		if !w.seeks {
			continue
		}
		if q.names == nil || w.attempts < attempts {
			attempts = w.attempts
		}
		if !slices.Contains(q.names, w.Name) {
			q.names = append(q.names, w.Name)
		}
		q.withIDs = q.withIDs || w.TopicID != kafkaid.NoTopicID
		q.wasDenied = q.wasDenied || w.refusal != nil
		lacksLeader = lacksLeader || w.leaderless.HasSign() && w.attempts > 1 || w.unreachable.HasSign()
	}
	if lacksLeader {
		q.names = s.withRecentTopics(q.names)
	}
	q.clientID = s.client.Name()
	return q, attempts
}

// located handles the responses to a lookup of some topics.
func (s *Set) located(names []string, all []*kmsg.MetadataResponse) {
	asking := slices.DeleteFunc(slices.Clone(s.busy), func(w *Writer) bool { return !w.seeks })
	for _, meta := range all {
		s.learn(meta, func(w *Writer) bool { return w.seeks })
	}
	s.judgeLeaderless(asking, all)
	for _, w := range slices.Clone(s.busy) {
		switch {
		case !w.seeks || !slices.Contains(names, w.Name):
		case w.link != nil: // it has only asked because its leader is slow
			w.seeks = false
		case w.core.IsFailing() || !w.core.Retries:
			s.fail(w, step.Failure(wire.NotLeaderOrFollower))
		default:
			w.attempts++
		}
	}
}

// learn routes the busy writers that match by a Metadata response.
func (s *Set) learn(meta *kmsg.MetadataResponse, matches func(*Writer) bool) {
	for i := range meta.Topics {
		t := &meta.Topics[i]
		if t.Topic == nil {
			continue
		}
		if t.ErrorCode == wire.None {
			s.client.Topics.Learn(*t.Topic, t.TopicID)
		}
		partitions := make(map[int32]*kmsg.MetadataResponseTopicPartition, len(t.Partitions))
		for j := range t.Partitions {
			partitions[t.Partitions[j].Partition] = &t.Partitions[j]
		}
		for _, w := range slices.Clone(s.busy) {
			if w.Name != *t.Topic || !matches(w) {
				continue
			}
			code, p := w.refusalIn(t), partitions[w.Index]
			switch {
			case code == wire.LeaderNotAvailable: // the topic is being created
			case code != wire.None || p == nil:
				s.failUnlessInFlight(w, code)
			// This broker has not heard of the last election yet.
			case meta.Version >= withLeaderEpochs && p.LeaderEpoch < w.leaderEpoch && w.attempts < maxStaleLookups:
			default:
				s.follow(w, p, meta)
			}
		}
	}
}

const (
	withLeaderEpochs = 7 // the version of Metadata
	// maxStaleLookups is how often a writer ignores metadata that is older than what it knows.
	maxStaleLookups = 8
)

// refusalIn returns the error for a writer's parts, if metadata shows that its topic is gone or forbidden.
func (w *Writer) refusalIn(t *kmsg.MetadataResponseTopic) int16 {
	isOther := w.TopicID != kafkaid.NoTopicID && t.TopicID != kafkaid.NoTopicID && t.TopicID != w.TopicID
	switch {
	case t.ErrorCode != wire.None && t.ErrorCode != wire.UnknownTopicOrPartition:
		return t.ErrorCode
	case t.ErrorCode == wire.None && !isOther:
		return wire.None
	case w.Version >= namesByID:
		return wire.UnknownTopicID
	}
	return wire.UnknownTopicOrPartition
}

// failUnlessInFlight fails a writer's parts, unless a broker may still answer them. wire.None stands for a
// partition that does not exist.
func (s *Set) failUnlessInFlight(w *Writer, code int16) {
	if code == wire.None {
		code = wire.UnknownTopicOrPartition
	}
	if w.core.InFlight() == 0 {
		s.fail(w, step.Failure(code))
	}
}

// follow points a writer to the leader that metadata names, if there is one.
func (s *Set) follow(w *Writer, p *kmsg.MetadataResponseTopicPartition, meta *kmsg.MetadataResponse) {
	at := slices.IndexFunc(meta.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == p.Leader })
	if at < 0 {
		return
	}
	w.leader, w.leaderAddr, w.seeks = p.Leader, addr(meta.Brokers[at].Host, meta.Brokers[at].Port), false
	if meta.Version >= withLeaderEpochs {
		w.leaderEpoch = p.LeaderEpoch
	}
	isReplaced := func(l *link) bool { return l != nil && l.node >= 0 && l.node != w.leader }
	// A former leader that hangs would never answer. Closing its connection makes the batches go to the new one.
	if isReplaced(w.sentOn) && w.silence(s.cfg.Clock.Now()) >= int64(silentAfter) {
		w.sentOn.cut()
		w.attempts = 1 // so that it does not go back there
	}
	if isReplaced(w.link) && w.core.InFlight() == 0 {
		w.link = nil
	}
	s.setReady(w)
}

const (
	// silentAfter is the time without a response after which a broker counts as silent.
	silentAfter = time.Second
	// idleAfter is the time after which a link is closed if no writer uses it.
	idleAfter = 10 * time.Second
	// maxIdle is the same for a link whose writers have had no parts.
	maxIdle = 5 * time.Minute
)

// Watch must be called once a second. It asks whether silent leaders have been replaced, gives up, and closes the
// links that are of no more use. It also keeps a connection to the client's broker ready for other sets.
func (s *Set) Watch(now int64) {
	if !s.IsUsed() {
		return
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	s.endIdleFilter()
	if e := s.client.Endpoint; s.isFar && e.NeedsStandby() && !s.cfg.Cluster.LacksLogin() && !s.client.SASLPassthrough.Load() {
		s.background(func() { e.StandBy(s.ctx) })
	}
	if len(s.busy) == 0 && len(s.links) == 0 {
		return
	}
	s.background(func() { // delivering may wait for the client
		s.change(func() {
			s.watchWriters(now)
			s.watchLinks(now)
		})
	})
}

func (s *Set) watchWriters(now int64) {
	for _, w := range slices.Clone(s.busy) {
		if w.busyAt < 0 || s.giveUpIfLate(w, now) {
			continue
		}
		// The session gives up on a silent broker only for its own requests. Parts that were in doubt belong to none.
		parts := w.core.Parts()
		if s.gone && !s.isAbandoned && len(parts) > 0 && parts[0].Origin == core.Inherited && w.silence(now) >= int64(s.Patience()) {
			s.abandon()
		}
		isConnecting := w.isConnecting()
		if isConnecting && w.troubleSince == 0 {
			w.troubleSince = now
		}
		if w.core.Retries && (isConnecting || w.silence(now) >= int64(silentAfter)) {
			s.awaitMetadata(w)
		}
	}
}

func (s *Set) watchLinks(now int64) {
	inUse := make(map[*link]bool)
	for _, w := range s.busy {
		inUse[w.link] = true
	}
	for _, w := range s.writers {
		if now-int64(w.used)*int64(time.Second) < int64(maxIdle) {
			inUse[w.link] = true
		}
	}
	for _, l := range s.links {
		if inUse[l] {
			l.usedAt = now
		}
		if !l.renewAt.IsZero() && time.Now().After(l.renewAt) {
			l.isOver = true
		}
		isUseless := l.isOver || now-l.usedAt > int64(idleAfter)
		if isUseless && (len(l.flights) == 0 || !inUse[l] && now-l.usedAt > int64(idleAfter)) {
			l.cut()
		}
	}
	s.setAllReady()
}
