package produce

import (
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/roster"
)

// Writes reports whether the writer takes a request with acks=0. The caller must then treat it like any other request,
// and set Request.Acks0.
func (s *Pipeline) Writes() bool {
	if !s.cfg.RaiseAcks0 || s.view.TransactionalID != nil || s.keying.Memory() > 0 {
		return false
	}
	for i := range s.view.Partitions {
		if part := &s.view.Partitions[i]; part.Problem != wire.BatchOK || part.Batch.Attributes&^codecBits != 0 || !s.stamping.WouldStamp(part) {
			return false
		}
	}
	return len(s.view.Partitions) > 0
}

// Pass reports whether a request with acks=0 and the given size must be forwarded unchanged, and then counts it.
// If it returns false, it has done nothing, and the caller must call WriteAcks0.
func (s *Pipeline) Pass(size int) bool {
	forIDs := s.keying.Memory()
	hasIDs := forIDs > 0
	if hasIDs && int64(size)+int64(len(s.view.Partitions))*partitionBytes+forIDs <= s.cfg.MemoryBudget {
		return false
	}
	s.pass()
	s.keying.NoticeForwarded(hasIDs)
	return true
}

// WriteAcks0 checks the ids of a request with acks=0, and writes its batches. It returns a request with what
// remains to be forwarded, or nil. If g is not nil, WriteAcks0 records in it which batches are done.
func (s *Pipeline) WriteAcks0(request []byte, g *step.Group) (rest []byte, err error) {
	if err := s.keying.LeaderChange.Await(s.view.Partitions); err != nil {
		return nil, err
	}
	rest, err = s.keying.WriteAcks0(request, g)
	if g != nil {
		for _, j := range g.Joined {
			if j.Forwarded { // pass counts it as one batch
				s.cfg.Stats.Unprotected.Add(uint64(len(j.Counts) - 1))
			}
		}
	}
	if rest != nil {
		s.pass()
	}
	return rest, err
}

// pass records that the batches in the view go upstream unprotected. Oncegate won't learn whether they are stored.
func (s *Pipeline) pass() {
	s.cfg.Stats.Unprotected.Add(uint64(len(s.view.Partitions)))
	s.notePassing(roster.NotAnswered)
	for i := range s.view.Partitions {
		s.stamping.ReplaceValues(i)
	}
}
