package stamping

import (
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer"
)

// On a topic with a rule, package idfilter gets the records that remain after LeaveOutRetries, and chooses their
// slot. If one of the values has no id, only a receipt can recognise its retry. So such a batch can become an
// open copy, too.
//
// Other writers may fill the batch's slot with the records that have ids, and they rely on the size of the
// batch in it. So the copy gets the state Taken: its retry reads the slot, and never writes its own records into it.
// Its note in the journal tells the next process the same. Only the first attempt itself may be sent again; see resend.

// InSlot implements idfilter.Receipts.
func (s *Step) InSlot(part *writer.Part, written []byte) {
	var digests []stamp.Record
	if written != nil {
		digests, _ = s.cfg.Receipts.Digest(written) // nil if it can't be read
	}
	p := part.Request
	st := &p.Stamps[part.Index]
	s.conn.Lock()
	defer s.conn.Unlock()
	if !s.cfg.Stamp {
		return
	}
	st.Slot, st.Sent, st.InSlot = stamp.Slot(part.Stamp), true, true
	st.State, st.Offset, st.HasPreciseTimes = stamp.Taken, step.UnknownOffset, part.HasPreciseTimes()
	st.Location = receipts.Location{Before: part.Before, Near: part.Near}
	if digests != nil {
		st.Records = digests
	}
	if s.cfg.Journal != nil && st.Copy == nil { // an open copy has its note already
		if written == nil {
			written = part.Batch
		}
		at := journal.InChain(part.Before) | journal.ReadOnly
		s.cfg.Receipts.Sending(&st.Batch, at, s.topicOf(part), time.Now().UnixMilli(), false, written, part.Chunk)
	}
	if s.client.MissesRecorded.Load() { // nobody waits for this connection's lock any more
		s.ReadMissed(s.missOne(p, part.Index))
	}
}

// OutOfSlot implements idfilter.Receipts.
func (s *Step) OutOfSlot(part *writer.Part) {
	st := &part.Request.Stamps[part.Index]
	s.conn.Lock()
	defer s.conn.Unlock()
	if st.InSlot {
		s.cfg.Receipts.Unstamped(&st.Batch)
		st.InSlot, st.Records = false, nil
	}
}

// FollowRules undoes the decisions on the batches of p that package idfilter has refused, or has not taken after all.
func (s *Step) FollowRules(p *step.Request) {
	for i := range p.Stamps {
		b, st := &p.Batches[i], &p.Stamps[i]
		switch {
		case !st.IsForWriter():
		case b.Disposition == step.Local && b.Response.ErrorCode != wire.None:
			s.conn.Lock()
			if st.Claims != nil {
				b.Response = b.Response.Renumbered(step.IndexesOf(st.Claims, false))
			}
			s.unstamp(st)
			s.conn.Unlock()
		case b.Disposition == step.Untracked && !b.Shortened && !s.wants(p, i):
			s.leaveUnstamped(p, i)
		}
	}
}
