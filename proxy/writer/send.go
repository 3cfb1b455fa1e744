package writer

import (
	"bytes"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// flight is a request on a link.
type flight struct {
	version       int16
	correlationID int32
	chunk         *frame.Chunk // holds the request until the broker has read it; nil for none

	// A Produce request has batches, with at most one for each writer.
	batches []outgoing
	bytes   int           // an upper bound for the size of the request
	whole   *step.Request // the client's request that has all these batches, or nil; valid until the flight is posted
	// Another request has reply. It gets the response without the length prefix, or nil. The lock is held.
	reply func(response []byte)
}

// outgoing is a batch in a flight.
type outgoing struct {
	writer   *Writer
	ticket   core.Ticket
	answered bool
	acks     int16
	mayLower bool
	hasMark  bool

	// These are valid only until the flight is posted.
	first   *Part
	records []byte
	joined  *frame.Chunk // holds records if the batch has several parts
	again   bool
	// isUnchanged is set if a request of the client has this very batch, with the same acks.
	isUnchanged bool
}

var flights = sync.Pool{New: func() any { return new(flight) }}

// keptBatches is the most batches for which a flight's memory is used again.
const keptBatches = 512

func (f *flight) release() {
	if f.chunk != nil {
		f.chunk.Release()
	}
	if len(f.batches) <= keptBatches {
		clear(f.batches)
		*f = flight{batches: f.batches[:0]}
		flights.Put(f)
	}
}

// Send sends all that the writers may send now. Each request takes one batch of each. The lock is held.
//
// It goes in passes over the ready writers. So a partition with a backlog can't delay the others, and all share requests.
func (s *Set) Send() {
	if len(s.ready) == 0 {
		return
	}
	now := s.cfg.Clock.Now()
	s.dequeue(s.home, now)
	for _, l := range s.links {
		s.dequeue(l, now)
	}
	for len(s.ready) > 0 {
		more := s.ready[:0]
		for _, w := range s.ready {
			w.isReady = s.sendNext(w, now)
			if w.isReady {
				more = append(more, w)
			}
		}
		s.ready = more
		s.postBuilt(s.home)
		s.startRounds(s.home)
		for _, l := range s.links {
			s.postBuilt(l)
			s.startRounds(l)
		}
	}
}

// sendNext puts a writer's next batch into the request that is being built. It reports whether the writer may have more.
func (s *Set) sendNext(w *Writer, now int64) bool {
	if w.busyAt < 0 || len(w.queuedBehind) > 0 || s.closed || s.isAbandoned {
		return false
	}
	if w.job != nil && w.job.failure != nil {
		return false
	}
	l := s.linkFor(w)
	if l == nil {
		return false
	}
	if j := w.job; j != nil {
		j.giveLink(l, now)
		if j.awaitsRound() {
			return false
		}
	}
	switch need := w.core.Need(); need {
	case core.Filter:
		s.prepareJob(w, l, now)
		return false
	case core.Search:
		s.search(w, l)
		return false
	case core.Epoch, core.ProducerID:
		if !s.begin(w, need) {
			return false
		}
	}
	w.core.FollowersLag = s.cfg.followers.Lag(w.leaderAt(l), w.Index)
	plan := w.core.Plan(now)
	if plan.Parts == nil {
		s.wakeAt(plan.NotBefore, now)
		return false
	}
	if !plan.Again && w.job == nil && s.stopIfTooLate(w, now) {
		return false
	}
	if !plan.MustLook && !l.admits(w, &plan, now) {
		s.enqueue(w, l, now)
		return false
	}
	out := outgoing{writer: w, first: plan.Parts[0].Part, records: plan.Parts[0].Part.Batch, again: plan.Again, acks: plan.Acks}
	out.mayLower = out.first.MayLower
	if len(plan.Parts) > 1 {
		var fewer int
		out.records, out.joined, fewer = join(plan.Parts)
		if out.records == nil && plan.Again { // they were joined before, so this is not expected
			s.fail(w, lost)
			return false
		}
		// A part that is too large, or can't be decoded, goes alone in the end. The broker judges it.
		if out.records == nil {
			w.core.Shorten(plan, fewer)
			return true
		}
	}
	if plan.MustLook { // it is known by now that the parts can be joined
		if out.joined != nil {
			out.joined.Release()
		}
		w.core.Look(plan)
		s.stamp(w, plan.Parts)
		return true
	}
	out.ticket = w.core.Send(plan, now)
	if !plan.Again {
		s.stamp(w, plan.Parts)
	}
	if !plan.Again && w.job == nil {
		s.watchLag(w, plan.Parts[0].Part, now)
	}
	if out.hasMark = out.first.Stamp.IsMark(); out.hasMark {
		l.queue.markSentAt = now
		l.prepareForMark()
	}
	out.isUnchanged = out.first.inFrame && out.joined == nil && !plan.Bare && plan.Acks == out.first.Acks
	if plan.Bare {
		out.records = bytes.Clone(out.records) // the journal and the receipts know the part by its stamp
		writeStamp(out.records, core.Stamp{ProducerID: -1, Epoch: -1, First: -1})
	} else if out.joined != nil {
		writeStamp(out.records, out.first.Stamp)
	}
	w.sentOn = l
	s.build(l, out)
	return true
}

// stamp writes the stamps into the parts of a new batch. Each has the sequence numbers of its own records. So it can
// be written again by itself, if the joined batch is gone by then.
func (s *Set) stamp(w *Writer, parts []core.Part[*Part]) {
	newest := int64(step.UnknownTimestamp)
	for i := range parts {
		newest = max(newest, parts[i].Part.header.MaxTimestamp)
	}
	for i := range parts {
		p := parts[i].Part
		p.Newest = newest
		s.setWaiting(p, false)
		if p.Origin == core.Fresh {
			p.Stamp, p.Before, p.Near = parts[i].Stamp, parts[i].Before, w.lastOffset
			p.IsAlone = len(parts) == 1 && w.core.Parts()[0].Part == p
			writeStamp(p.Batch, p.Stamp)
			s.owner.Stamped(p)
		}
	}
}

func writeStamp(batch []byte, s core.Stamp) { wire.StampBatch(batch, s.ProducerID, s.Epoch, s.First) }

func (s *Set) setWaiting(p *Part, waits bool) {
	switch {
	case waits == p.waits:
	case waits:
		s.waitingBytes += len(p.Batch)
	default:
		s.waitingBytes -= len(p.Batch)
	}
	p.waits = waits
}

// wakeAt makes all writers try again at a time, unless that is 0.
func (s *Set) wakeAt(at, now int64) {
	if at == 0 || s.timerAt != 0 && s.timerAt <= at {
		return
	}
	s.timerAt = at
	if s.timer != nil {
		s.timer.Reset(time.Duration(at - now))
		return
	}
	s.timer = time.AfterFunc(time.Duration(at-now), func() {
		s.change(func() {
			s.timerAt = 0
			s.setAllReady()
		})
	})
}

func (s *Set) setAllReady() {
	for _, w := range s.busy {
		s.setReady(w)
	}
}
