package produce

import (
	"time"

	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/roster"
)

// Pass is for a request with acks=0 of so many bytes. It reports whether the request is to be forwarded
// as it came. If not, it has done nothing, and StoreUnheard has to follow.
func (s *Pipeline) Pass(size int) bool {
	forKeys := s.keying.Memory()
	hasKeys := forKeys > 0
	if hasKeys && int64(size)+int64(len(s.view.Partitions))*partitionBytes+forKeys <= s.cfg.MemoryBudget {
		return false
	}
	s.pass()
	s.keying.NoticePassed(hasKeys)
	return true
}

// StoreUnheard stores the batches of a request with acks=0 by their keys. It returns a request of the
// others, which has to be forwarded; nil if there are none. isAhead says whether the client has a backlog.
// A group learns which of its batches are done.
func (s *Pipeline) StoreUnheard(request []byte, g *step.Group, isAhead bool) (rest []byte, err error) {
	s.noteBacklog(isAhead)
	if err := s.keying.Handover.Await(s.view.Partitions); err != nil {
		return nil, err
	}
	if g != nil {
		rest, err = s.keying.Groups().StoreUnheard(request, g)
		for _, j := range g.Joined {
			if j.Forwarded { // pass counts it as one batch
				s.cfg.Stats.Unprotected.Add(uint64(len(j.Counts) - 1))
			}
		}
	} else {
		rest, err = s.keying.StoreUnheard(request)
	}
	if rest != nil {
		s.pass()
	}
	return rest, err
}

var keysTooSlow = notices.Notice{
	What:   "a client with acks=0 sends faster than its keys can be checked, one request for each round trip; its messages are stored later and later",
	Remedy: "let the client send larger batches (linger.ms)",
}

// BehindFor is how long such a client may be ahead before Oncegate says so.
const BehindFor = 5 * time.Second

// noteBacklog says if the client has been ahead for long. It gets no answers, so it can't notice.
func (s *Pipeline) noteBacklog(isAhead bool) {
	switch now := s.cfg.Clock.Now(); {
	case !isAhead:
		s.aheadSince = 0
	case s.aheadSince == 0:
		s.aheadSince = now
	case now-s.aheadSince > int64(BehindFor):
		s.client.NoticeOnce(keysTooSlow)
	}
}

// pass notes that the batches in the view go upstream. Oncegate learns nothing, and promises nothing.
func (s *Pipeline) pass() {
	s.cfg.Stats.Unprotected.Add(uint64(len(s.view.Partitions)))
	s.notePassing(roster.NotAnswered)
	for i := range s.view.Partitions {
		s.stamping.ReplaceValues(i)
	}
}
