package stamping

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/counts"
	"github.com/oncegate/oncegate/internal/retries"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// maxComparedRounds is how many of a connection's first requests are compared with the open copies of other
// clients. A producer that is created for a retry sends that retry at once. Comparing all requests would let
// one client slow down the others.
const maxComparedRounds = 16

// noticeRetries tells the user if batch i is stored as new, but looks like a retry. Usually no copy is open.
// Then it only reads a flag.
func (s *Step) noticeRetries(st *step.Stamp, i int) {
	if s.client.Disconnected.Load() { // the client sent this batch before it knew of a failure, so this is no retry
		return
	}
	watch, part := retries.Of(s.cfg.Receipts), &s.view.Partitions[i]
	isNew := s.client.Round.Load() <= maxComparedRounds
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

// watchAcknowledged looks at batch i, which is about to be acknowledged. If acknowledgements are late, it tells the
// user of messages that the client has sent twice meanwhile. Otherwise it sometimes takes a sample.
func (s *Step) watchAcknowledged(p *step.Request, i int) {
	if b := &p.Batches[i]; b.Retry || b.LeftOut > 0 || s.client.Disconnected.Load() {
		return
	}
	watch, topic := retries.Of(s.cfg.Receipts), p.Stamps[i].Place.Topic
	now := time.Duration(s.cfg.Clock.Now())
	mustCompare := s.late.NoteResponse(now, now-time.Duration(p.Since))
	if mustCompare {
		if n := watch.FindImpatient(&s.late, topic, s.digestsOfSent(p, i)); n > 0 {
			part := &s.sent.Partitions[i]
			s.client.CountException(counts.StoppedWaiting, part.Topic, part.TopicID, int32(n))
		}
		return
	}
	// The batches' average size is known without reading the request, so it decides first.
	mayBeSample := s.sampler.Takes(len(p.Frame)/len(p.Batches), s.cfg.Clock.Seconds())
	if !mayBeSample {
		return
	}
	if err := s.sent.ReadOnce(p.Frame); err == nil && len(s.sent.RecordsOf(i)) <= retries.MaxSampleBytes {
		watch.Sample(topic, s.digestsOfSent(p, i))
	}
}

// digestsOfSent returns the digests of the records in batch i of the request that is being settled. It returns nil
// if the batch can't be read.
func (s *Step) digestsOfSent(p *step.Request, i int) []stamp.Record {
	if err := s.sent.ReadOnce(p.Frame); err != nil {
		return nil
	}
	digests, _ := s.cfg.Receipts.Digest(s.sent.RecordsOf(i))
	return digests
}

// hadBatch reports whether r shows that a slot was filled before. r is the success for writing some records of
// batch i into that slot.
func (s *Step) hadBatch(at stamp.Place, i int, r *kmsg.ProduceResponse) bool {
	resp := &r.Topics[0].Partitions[0]
	success := step.Success{Version: r.Version, Code: resp.ErrorCode, LogAppendTime: resp.LogAppendTime, LogStart: resp.LogStartOffset}
	return s.client.HadBatch(topics.Partition{Topic: at.Topic, Index: at.Partition}, success, s.view.Partitions[i].Batch.MaxTimestamp)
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
