package stamping

import (
	"slices"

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
// Then it only reads a flag, and sometimes takes a sample.
func (s *Step) noticeRetries(st *step.Stamp, i int) {
	watch, part := retries.Of(s.cfg.Receipts), &s.view.Partitions[i]
	isNew := s.client.Round.Load() <= maxComparedRounds
	// If the client has disconnected, it sent this batch before it knew of a failure. So this is no retry.
	compares := false
	if !s.client.Disconnected.Load() {
		compares = watch.Wants(st.Place, int(part.Batch.RecordCount), isNew)
	}
	samples := s.sampler.Takes(part.End-part.Start, s.cfg.Clock.Seconds())
	if !compares && !samples {
		return
	}
	digests := st.Records
	if digests == nil {
		digests, _ = s.cfg.Receipts.Digest(s.view.RecordsOf(i)) // nil if it can't be read
	}
	if samples {
		defer watch.Sample(st.Place, digests)
	}
	if !compares {
		return
	}
	for e, n := range watch.Find(st.Place, digests, isNew) {
		if n > 0 {
			s.client.CountException(counts.Exception(e), part.Topic, part.TopicID, int32(n))
		}
	}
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
