package stamping

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer"
)

// maxCompared is how many of a connection's first requests are compared with the open copies of other
// clients. A producer that is created for a retry sends that retry at once. Comparing all requests would let
// one client slow down the others.
const maxCompared = 16

// noticeRetries tells the user if batch i is stored as new, but looks like a retry. Usually no copy is open.
// Then it only reads a flag.
func (s *Step) noticeRetries(st *step.Stamp, i int) {
	if s.client.Disconnected.Load() { // the client sent this batch before it knew of a failure, so this is no retry
		return
	}
	watch, part := &s.cfg.Receipts.Watch, &s.view.Partitions[i]
	isNew := s.client.Produced <= maxCompared
	mustCompare := watch.Wants(st.Place, int(part.Batch.RecordCount), isNew)
	if !mustCompare {
		return
	}
	digests := st.Records
	if digests == nil {
		digests, _ = s.cfg.Receipts.Digest(s.view.RecordsOf(i)) // nil if it can't be read
	}
	for e, n := range watch.Find(st.Place, digests, isNew) {
		if n > 0 {
			s.client.CountException(counts.Exception(e), part.Topic, part.TopicID, int32(n))
		}
	}
}

// watchAcknowledged looks at a part that is about to be acknowledged. If acknowledgements are late, it tells the
// user of messages that the client has sent twice meanwhile. Otherwise it sometimes takes a sample.
func (s *Step) watchAcknowledged(part *writer.Part) {
	p := part.Request
	if p.Batches[part.Index].LeftOut > 0 || p.Acks0 || s.client.Disconnected.Load() {
		return
	}
	watch, now := &s.cfg.Receipts.Watch, time.Duration(s.cfg.Clock.Now())
	mustCompare := s.late.NoteResponse(now, now-time.Duration(p.Since))
	digests := func() []stamp.Record {
		all, _ := s.cfg.Receipts.Digest(part.Batch) // nil if it can't be read
		return all
	}
	if mustCompare {
		if n := watch.FindImpatient(&s.late, part.To.Topic, digests()); n > 0 {
			s.client.CountException(counts.StoppedWaiting, []byte(part.To.Name), part.To.TopicID, int32(n))
			return
		}
	}
	if s.noticeResent(part, digests) || mustCompare {
		return
	}
	if s.sampler.Takes(len(part.Batch), s.cfg.Clock.Seconds()) && watch.ForSamples.Takes(s.cfg.Clock.Seconds()) {
		watch.Sample(part.To.Topic, digests())
	}
}

// noticeResent tells the user if a part repeats acknowledged messages after a failure. It reports whether it may.
func (s *Step) noticeResent(part *writer.Part, digests func() []stamp.Record) (isSuspect bool) {
	watch, second := &s.cfg.Receipts.Watch, s.cfg.Clock.Seconds()
	if !s.budget.Takes(len(part.Batch), second) || !watch.ForResent.Takes(second) {
		return false
	}
	n, isSuspect := watch.Resent.Acknowledge(part.Request.Stamps[part.Index].Place, digests(), time.Now().UnixMilli())
	if n > 0 {
		s.client.CountException(counts.Resent, []byte(part.To.Name), part.To.TopicID, int32(n))
	}
	return isSuspect
}

// noteLeftOut records how many records of b are retries, and how many of those belong to the copies in unsure.
// For these copies, nothing shows that the first attempt was stored: the retry may have filled their slots.
func noteLeftOut(b *step.Batch, claims []stamp.Claim, unsure []*stamp.Copy) {
	b.LeftOut = int32(len(claims) - countNew(claims))
	for _, c := range claims {
		if slices.Contains(unsure, c.Copy) {
			b.Unsure++
		}
	}
}
