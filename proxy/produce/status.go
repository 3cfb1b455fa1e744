package produce

import (
	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/report/roster"
	"github.com/oncegate/oncegate/proxy/step"
)

// countForwarded tells the counters which batches of p go upstream, and how.
func (s *Pipeline) countForwarded(p *step.Request) {
	var unchanged, stamped, unprotected, protectedRecords uint64
	var how roster.How
	hasOtherReason := false // a batch is not protected, and the user has not excepted it
	for i := range p.Batches {
		switch b := &p.Batches[i]; b.Disposition {
		case step.Tracked:
			unchanged++
		case step.Transactional:
			unchanged++
			how = roster.InTransaction
		case step.Stamped:
			if b.IsExcepted && b.HasRule {
				s.noticeExcepted(i, notice.RuleStampsExcepted)
			}
			if b.HasRule { // it is counted once the filter has decided
				continue
			}
			stamped++
		case step.Untracked:
			unprotected++
			if b.IsExcepted {
				s.noteExcepted(i)
			} else {
				hasOtherReason = true
			}
			continue
		default:
			continue
		}
		protectedRecords += uint64(max(0, s.view.Partitions[i].Batch.RecordCount))
	}
	if hasOtherReason {
		how = s.unstamped(p)
	}
	s.notePassing(how)
	counters := s.cfg.Stats
	if p.Waited {
		counters.Waited.Add(unchanged)
	} else if unchanged > 0 {
		counters.Forwarded.Add(unchanged)
	}
	if stamped > 0 {
		counters.Stamped.Add(stamped)
	}
	if protectedRecords > 0 {
		counters.RecordsProtected.Add(protectedRecords)
	}
	if unprotected > 0 {
		counters.Unprotected.Add(unprotected)
	}
}

// noteExcepted tells the status page that batch i is forwarded without a stamp, as the user has asked for its topic. The
// client's other topics may be protected, so its row names the topic.
func (s *Pipeline) noteExcepted(i int) {
	s.noticeExcepted(i, notice.TopicIsExcepted)
	part := &s.view.Partitions[i]
	if topic := s.client.Topics.Known(part.Topic, part.TopicID); topic != 0 {
		line := roster.Line{Owner: s.client.Owner(), Topic: topic, Partition: part.Index, How: roster.Excepted}
		s.cfg.Departed.Note(line, roster.Entry{Used: s.cfg.Clock.At(s.cfg.Clock.Seconds())})
	}
}

func (s *Pipeline) noticeExcepted(i int, kind *notice.Kind) {
	part := &s.view.Partitions[i]
	if name := s.client.Topics.Describe(part.Topic, part.TopicID).Name; name != "" {
		s.client.Notice(notices.Notice{Kind: kind, Topic: name})
	}
}

// unstamped returns why batches without a producer id are forwarded unchanged.
func (s *Pipeline) unstamped(p *step.Request) roster.How {
	if p.Acks0 {
		return roster.NotAnswered
	}
	if s.IsOld() {
		return roster.OldProtocol
	}
	if !s.cfg.Stamp {
		return roster.StampIsOff
	}
	return roster.NoneIsGiven
}

// notePassing records why Oncegate does not protect a request; how is 0 if it does. When the reason
// changes, it calls noticePassing.
func (s *Pipeline) notePassing(how roster.How) {
	if s.unprotected.Load() != uint32(how) {
		s.unprotected.Store(uint32(how))
		s.noticePassing(how)
	}
}

// noticePassing raises a notice if how means that the client is not protected at all.
func (s *Pipeline) noticePassing(how roster.How) {
	var n notices.Notice
	switch {
	case how == roster.NotAnswered:
		n.Kind = notice.Acks0Unprotected
	case how == roster.OldProtocol:
		n.Kind = notice.OldProtocol
	case how == roster.StampIsOff:
		n.Kind = notice.StampIsOff
	case how == roster.NoneIsGiven && s.cfg.ask.HasUnstamped(): // otherwise the broker refuses its batches
		n.Kind = notice.NoStamp
	default:
		return
	}
	s.client.NoticeOnce(n)
}

// Look adds the client to the status page. It holds the connection's lock for a moment only.
func (s *Pipeline) Look(v *roster.View) {
	owner := s.client.Owner()
	connected := !s.client.Disconnected.Load() // a session outlasts its client while a broker owes a response
	v.Connected[owner] = v.Connected[owner] || connected
	if id := s.tracking.ProducerID(); id >= 0 {
		v.Owners[id], v.InUse[id] = owner, v.InUse[id] || connected
	}
	if how := roster.How(s.unprotected.Load()); how != 0 {
		v.Lines[roster.Anywhere(owner, how)] = roster.Entry{}
	}
	s.countAwaited(v.InFlight)
	s.writers.Look(v.Lines.Add)
}

// noteDeparture keeps a client that has disconnected on the status page.
func (s *Pipeline) noteDeparture() {
	if how := roster.How(s.unprotected.Load()); how != 0 {
		s.cfg.Departed.Note(roster.Anywhere(s.client.Owner(), how), roster.Entry{Used: s.cfg.Clock.At(s.cfg.Clock.Seconds())})
	}
	if id := s.tracking.ProducerID(); id >= 0 {
		s.cfg.Departed.NoteProducer(id, s.client.Owner())
	}
}

// maxAwaited limits how long countAwaited holds a session's lock.
const maxAwaited = 1024

// countAwaited counts, for each window, the unanswered batches that have a sequence number.
func (s *Pipeline) countAwaited(by map[dedup.Key]int) {
	s.conn.Lock()
	defer s.conn.Unlock()
	looked := 0
	for i := 0; s.conn.Queued(i) != nil; i++ {
		p := s.conn.Queued(i)
		if !p.IsForwarded() {
			continue
		}
		for j := range p.Batches {
			looked++
			if looked > maxAwaited {
				return
			}
			if b := &p.Batches[j].Tracked; b.Link != 0 {
				by[b.Key]++
			}
		}
	}
}

// InFlight returns how many requests wait for the broker's response, and how many of their batches have a
// producer id: the client's or Oncegate's.
func (s *Pipeline) InFlight() (requests, batches int) {
	s.conn.Lock()
	defer s.conn.Unlock()
	for i := 0; s.conn.Queued(i) != nil; i++ {
		p := s.conn.Queued(i)
		if !p.IsForwarded() {
			continue
		}
		requests++
		for j := range p.Batches {
			// The disposition of a tracked batch changes without the lock, so it is not read.
			if b := &p.Batches[j]; b.Tracked.Link != 0 || b.Disposition == step.Transactional || b.Disposition == step.Stamped && !b.IsDone {
				batches++
			}
		}
	}
	return requests, batches
}
