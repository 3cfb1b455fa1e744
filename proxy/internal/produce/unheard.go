package produce

import (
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
// others, which has to be forwarded; nil if there are none.
// A group learns which of its batches are done.
func (s *Pipeline) StoreUnheard(request []byte, g *step.Group) (rest []byte, err error) {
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

// pass notes that the batches in the view go upstream. Oncegate learns nothing, and promises nothing.
func (s *Pipeline) pass() {
	s.cfg.Stats.Unprotected.Add(uint64(len(s.view.Partitions)))
	s.notePassing(roster.NotAnswered)
	for i := range s.view.Partitions {
		s.stamping.ReplaceValues(i)
	}
}
