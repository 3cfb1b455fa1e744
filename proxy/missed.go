package proxy

import (
	"time"

	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/outcome"
)

// unread is a copy whose records still have to be read from its batch.
type unread struct {
	outcome.Unread
	batch []byte
	chunk *frame.Chunk // the memory in which batch lies; nil for none
}

// miss records that p's client surely gets no success for it. The caller must pass the result
// to readMissed; mu is held.
func (s *session) miss(p *pending) (all []unread) {
	for i := range p.stamps {
		all = append(all, s.missOne(p, i)...)
	}
	return all
}

// missOne is miss for one batch.
func (s *session) missOne(p *pending, i int) []unread {
	u, opened := s.proxy.receipts.Missed(&p.stamps[i].Batch)
	if !opened {
		return nil
	}
	s.proxy.stats.Doubts.Add(1)
	if len(p.records) == 0 {
		var asked wire.Produce
		if asked.Peek(p.request[frame.LengthPrefix:]) != nil {
			return nil
		}
		for at := range asked.Partitions {
			p.records = append(p.records, asked.Records(p.request[frame.LengthPrefix:], at))
		}
	}
	if p.chunk != nil {
		p.chunk.Retain()
	}
	return []unread{{u, p.records[i], p.chunk}}
}

func (s *session) readMissed(all []unread) {
	for _, u := range all {
		s.proxy.receipts.Read(u.Unread, u.batch)
		if u.chunk != nil {
			u.chunk.Release()
		}
	}
}

// anything is a number of bytes that is larger than what was ever written to a client.
const anything = 1<<63 - 1

// lastArrived returns how many of the written bytes the client has received, once it has
// closed the connection or its half of it. Nothing more is written to the client after that.
func (s *session) lastArrived() int64 {
	s.out.gone.Store(true)
	s.client.SetWriteDeadline(time.Unix(1, 0)) // ends a write that waits for the client to read
	s.out.mu.Lock()
	written := s.out.written.Load()
	s.out.mu.Unlock()
	return peer.Last(s.client, written)
}

// clientEnds records what the client surely got no success for, once its connection is over:
// all requests without an answer, and the answers behind the first arrived bytes. If it isn't
// known how many bytes arrived, as after a reset, arrived covers everything that was written:
// the client may have read it.
func (s *session) clientEnds(arrived int64) {
	if s.out.ended.Load() {
		return
	}
	client := s.who.Load().place
	s.proxy.receipts.Ending(client)
	defer s.proxy.receipts.Ended(client)
	s.out.mu.Lock()
	s.mu.Lock()
	if s.out.ended.Swap(true) {
		s.mu.Unlock()
		s.out.mu.Unlock()
		return
	}
	s.out.gone.Store(true)
	arrived = min(arrived, s.out.written.Load())
	var missed []unread
	for i := range s.out.told.size {
		if p := s.out.told.at(i); p.upTo > arrived {
			missed = append(missed, s.miss(p)...)
		}
	}
	for i := range s.pending.size {
		missed = append(missed, s.miss(s.pending.at(i))...)
	}
	if s.deciding != nil {
		for i := range s.deciding.stamps {
			s.returnClaims(&s.deciding.stamps[i])
		}
	}
	s.mu.Unlock()
	s.out.mu.Unlock()
	s.readMissed(missed)
	s.letGoTold(anything)
}

// returnClaims gives back the claims of a batch that isn't in the queue yet; mu is held.
func (s *session) returnClaims(st *stamped) {
	if st.Claims != nil {
		s.proxy.receipts.Undo(st.Claims, nil)
		st.Claims = nil
	}
}
