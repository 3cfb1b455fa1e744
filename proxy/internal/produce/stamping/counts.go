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

// maxComparedRounds is how many requests of a connection are compared with the open copies of other clients. A
// producer that is made for a retry sends it at once. Comparing all would let one client slow down the others.
const maxComparedRounds = 16

// noticeRetries tells the user if batch i is stored as new, but looks like a retry. Usually no copy is
// open, and this costs only a look at a flag, and now and then a sample.
func (s *Step) noticeRetries(st *step.Stamp, i int) {
	watch, part := retries.Of(s.cfg.Receipts), &s.view.Partitions[i]
	isNew := s.client.Round.Load() <= maxComparedRounds
	// A client that has gone has sent the batch before it knew of a failure.
	compares := !s.client.Gone.Load() && watch.Wants(st.Place, int(part.Batch.RecordCount), isNew)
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

// hadBatch reports whether the success for some records of batch i shows that their slot was filled before.
func (s *Step) hadBatch(at stamp.Place, i int, r *kmsg.ProduceResponse) bool {
	resp := &r.Topics[0].Partitions[0]
	success := step.Success{Version: r.Version, Code: resp.ErrorCode, LogAppendTime: resp.LogAppendTime, LogStart: resp.LogStartOffset}
	return s.client.HadBatch(topics.Partition{Topic: at.Topic, Index: at.Partition}, success, s.view.Partitions[i].Batch.MaxTimestamp)
}

// noteLeftOut notes how many records of b are retries. b itself may have been the first to store the unsure copies.
func noteLeftOut(b *step.Batch, claims []stamp.Claim, unsure []*stamp.Copy) {
	b.LeftOut = int32(len(claims) - countNew(claims))
	for _, c := range claims {
		if slices.Contains(unsure, c.Copy) {
			b.Unsure++
		}
	}
}
