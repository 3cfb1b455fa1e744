package stamping

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/receipts"
)

// A batch may be joined from several of the client's, its parts; see package coalesce. It is decided like a batch that
// the client has grouped so itself. But each part has an answer of its own, and the client may get only some of them.

// WouldStamp reports whether a batch without a rule gets a stamp, as far as is known before the brokers are asked.
func (s *Step) WouldStamp(part *wire.ProducePartition) bool {
	return s.cfg.Stamp && part.Batch.ProducerID < 0 && !s.ask.Unstampable() && !s.client.Topics.RefusesStamps(part)
}

// MayBeRetry reports whether the client has open copies in a batch's partition.
func (s *Step) MayBeRetry(part *wire.ProducePartition) bool {
	if s.cfg.Receipts.Empty() {
		return false
	}
	return s.cfg.Receipts.MayHaveRetries(stamp.Place{Client: s.client.Digest(), Topic: s.client.Topics.Known(part.Topic, part.TopicID), Partition: part.Index})
}

// setPartOffsets tells a group where each part of a stored batch lies. The records without a claim lie from offset on,
// unless the group knows where they are.
func (s *Step) setPartOffsets(j *step.Joined, claims []stamp.Claim, offset int64) {
	if j.Offsets == nil {
		for _, left := range countNewByPart(j.Counts, claims) {
			j.Offsets = append(j.Offsets, offset)
			if offset >= 0 {
				offset += int64(left)
			}
		}
	}
	if j.Known == nil {
		j.Known = make([]bool, len(j.Counts))
	}
	for n, count := range j.Counts {
		own := claims[:count]
		claims = claims[count:]
		j.Offsets[n] = s.offsetOf(own, j.Offsets[n])
		j.Known[n] = j.Known[n] || countNew(own) == 0
	}
}

// offsetOf returns the offset of a client's batch. The records without a claim lie from rest on.
func (s *Step) offsetOf(claims []stamp.Claim, rest int64) int64 {
	if rest < 0 && countNew(claims) > 0 {
		return step.UnknownOffset
	}
	return s.cfg.Receipts.Offset(claims, rest)
}

// countNewByPart returns how many records of each part are no retries.
func countNewByPart(counts []int32, claims []stamp.Claim) []int32 {
	left := make([]int32, len(counts))
	for n, count := range counts {
		left[n] = int32(countNew(claims[:count]))
		claims = claims[count:]
	}
	return left
}

// countPartial returns how many of the client's batches in batch i have both retries and new records.
func countPartial(p *step.Request, i int, claims []stamp.Claim) (n int) {
	if p.Group == nil {
		return 1
	}
	for _, count := range p.Group.Joined[i].Counts {
		written := countNew(claims[:count])
		if written > 0 && written < int(count) {
			n++
		}
		claims = claims[count:]
	}
	return n
}

// countNew returns how many records are no retries.
func countNew(claims []stamp.Claim) (n int) {
	for _, c := range claims {
		if c.Copy == nil {
			n++
		}
	}
	return n
}

// dropDelivered takes the parts out of the stamp of batch i whose success has reached the client. They must not
// become an open copy. It returns how many of the records that were sent belong to them. The connection is locked.
func (s *Step) dropDelivered(p *step.Request, i int) (sent int) {
	st := &p.Stamps[i]
	if p.Group == nil || p.Group.Delivered == 0 || !st.ReportsSuccess() {
		return 0
	}
	j := p.Group.Joined[i]
	parts, _ := slices.BinarySearch(j.Requests, p.Group.Delivered)
	if parts == len(j.Counts) {
		s.cfg.Receipts.Delivered(&st.Batch)
		st.Sent, st.Claims = false, nil
		return 0
	}
	for _, count := range j.Counts[:parts] {
		sent += int(count)
	}
	if st.Claims != nil {
		var delivered receipts.Batch
		delivered.Claims, st.Claims = st.Claims[:sent], st.Claims[sent:]
		s.cfg.Receipts.Delivered(&delivered)
		sent = countNew(delivered.Claims)
		st.Sent = st.Sent && countNew(st.Claims) > 0
	}
	if st.Keyed != nil { // it has left out more
		written := st.Keyed.Verdict.Write
		sent, _ = slices.BinarySearch(written, sent)
		st.Sent = st.Sent && sent < len(written)
	}
	if st.Records != nil {
		st.Records = st.Records[sent:]
	}
	if st.Offset >= 0 {
		st.Offset += int64(sent)
	}
	return sent
}
