package writer

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// This file gathers the facts on which core.Leaderless and core.Unreachable decide.

// leaders has the leaders that metadata names, by topic and partition. It may have core.NoLeader.
type leaders map[string]map[int32]int32

func leadersIn(all []*kmsg.MetadataResponse) leaders {
	named := make(leaders)
	for _, meta := range all {
		isLive := make(map[int32]bool)
		for _, b := range meta.Brokers {
			isLive[b.NodeID] = true
		}
		for _, t := range meta.Topics {
			if t.Topic == nil || t.ErrorCode != wire.None {
				continue
			}
			ofTopic := make(map[int32]int32, len(t.Partitions))
			for _, p := range t.Partitions {
				ofTopic[p.Partition] = core.NoLeader
				if isLive[p.Leader] {
					ofTopic[p.Partition] = p.Leader
				}
			}
			named[*t.Topic] = ofTopic
		}
	}
	return named
}

// judgeLeaderless is called after some writers have asked for metadata. It fails those that must not wait any longer.
func (s *Set) judgeLeaderless(asking []*Writer, all []*kmsg.MetadataResponse) {
	named, now := leadersIn(all), s.cfg.Clock.Now()
	var lacking []*Writer
	for _, w := range asking {
		leader, isKnown := named[w.Name][w.Index]
		if !isKnown || w.busyAt < 0 {
			continue
		}
		w.leaderless.Named(leader, now)
		last := cmp.Or(w.link, w.leftLink)
		waited := max(w.silence(now), now-cmp.Or(w.troubleSince, now))
		w.unreachable.Named(leader, last != nil && last.node == leader && last.checkOutOfReach(), waited, now)
		if w.leaderless.HasSign() || w.unreachable.HasSign() {
			lacking = append(lacking, w)
		}
	}
	if lacking == nil {
		return
	}
	healthy := s.surveyHealthy(named, now)
	for _, w := range lacking {
		if w.acks0Parts > 0 && w.attempts > 1 && w.leaderless.HasSign() { // its parts wait, and must leave room for those of other partitions
			s.readsAhead = true
		}
		parts := core.Waiting{Acks0: w.acks0Parts > 0, HaveKeys: w.hasRecordKeys}
		others := s.othersOf(w, &healthy)
		isCutOff := w.unreachable.MustFail(parts, others, now)
		switch {
		case isCutOff && w.link != nil && w.link.isOpen && !w.link.isOver:
			w.link.cut()   // its batches are then no longer in flight, and fail after the next lookup
			w.attempts = 1 // so that it does not go back there
		case isCutOff || w.leaderless.Decide(parts, others, s.IsRedpanda(), now):
			s.failUnlessInFlight(w, wire.NotLeaderOrFollower)
		}
	}
}

// healthy sums up the partitions that have a leader, as one connection sees them.
type healthy struct {
	topics    map[string]bool // those that have such a partition
	isWritten bool            // the connection has recently written to one
	// These are the numbers of the newest request with a part for one, and of the newest for which hasPassedBatch is true.
	lastRequest, lastPassed int
	// mayWait is set if their batches may wait where Oncegate can't see them.
	mayWait bool
}

// recent is how long a partition counts as one that the connection writes to.
const recent = time.Minute

func (w *Writer) isRecent(now int64) bool {
	return now-int64(w.used)*int64(time.Second) < int64(recent)
}

// surveyHealthy takes a partition for healthy if metadata names its leader, and the connection has no trouble with it.
func (s *Set) surveyHealthy(named leaders, now int64) healthy {
	h := healthy{topics: make(map[string]bool)}
	troubled, isLedHere := make(map[address]bool), false
	for _, w := range s.writers {
		leader, isKnown := named[w.Name][w.Index]
		switch {
		case w.troubleSince != 0 || w.core.IsFailing():
			troubled[w.address()] = true
		case isKnown && leader != core.NoLeader && w.stored > 0 && w.isRecent(now):
			h.isWritten, h.lastRequest = true, max(h.lastRequest, w.lastRequest)
			isLedHere = isLedHere || leader == s.client.Endpoint.Node || s.client.Endpoint.Node < 0
		}
	}
	for name, ofTopic := range named {
		for index, leader := range ofTopic {
			if leader != core.NoLeader && !troubled[address{name: name, index: index}] {
				h.topics[name] = true
				break
			}
		}
	}
	for i := 0; s.conn.Queued(i) != nil; i++ {
		if p := s.conn.Queued(i); hasPassedBatch(p) {
			h.lastPassed = p.Number
		}
	}
	// They may be unread in the socket. Or they wait in a client that has reached its limit of requests in flight, which
	// is one for aiokafka. Such a client falls silent.
	isUnread := !s.conn.HasPassed(s.conn.Cutoff())
	h.mayWait = h.isWritten && isUnread || isLedHere && now-s.addedAt >= int64(silentAfter)
	return h
}

// hasPassedBatch reports whether a request has a batch that has gone past the writer, and whose response waits for
// the writer. An idempotent producer sends those to a topic without a rule.
func hasPassedBatch(p *step.Request) bool {
	for i := range p.Batches {
		if d := p.Batches[i].Disposition; d != step.Stamped && d != step.Local {
			return !p.Acks0 && (p.IsAnswered || p.HasStamped())
		}
	}
	return false
}

// othersOf returns how the healthy partitions stand to a writer whose partition has no leader.
func (s *Set) othersOf(w *Writer, h *healthy) core.Others {
	others := core.Others{InTopic: h.topics[w.Name], OnConnection: h.isWritten, AreHeldUp: h.mayWait}
	parts := w.core.Parts()
	if at := slices.IndexFunc(parts, func(p core.Part[*Part]) bool { return p.Part.Request != nil }); at >= 0 {
		oldest := parts[at].Part.Request
		hasPassed := h.lastPassed >= oldest.Number
		others.OnConnection = others.OnConnection || hasPassed
		others.AreHeldUp = others.AreHeldUp || hasPassed || h.isWritten && h.lastRequest >= oldest.Number
	}
	if s.owner == nil { // the clients of an earlier process wait for these parts, with all their partitions
		others.AreHeldUp = others.InTopic
	}
	return others
}

// hasRecordKeys reports whether a record of the writer's parts has a record key.
func (w *Writer) hasRecordKeys() bool {
	for _, p := range w.core.Parts() {
		if p.Origin == core.Claimed || p.Part.isKeyless { // the filter's batch has only records of the other parts
			continue
		}
		if !records.IsKeyless(p.Part.Batch) {
			return true
		}
		p.Part.isKeyless = true
	}
	return false
}

// maxAsked limits the topics that withRecentTopics returns.
const maxAsked = 100

// withRecentTopics adds the topics that the connection writes to. Only metadata shows whether those have leaders.
func (s *Set) withRecentTopics(names []string) []string {
	now := s.cfg.Clock.Now()
	for _, w := range s.writers {
		if len(names) < maxAsked && w.Name != "" && w.stored > 0 && w.isRecent(now) && !slices.Contains(names, w.Name) {
			names = append(names, w.Name)
		}
	}
	return names
}
