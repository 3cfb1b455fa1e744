package stamping

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/receipts"
)

// Package coalesce may join several of a client's batches into one. They are then its parts. A joined batch is
// decided like any other. But each part has its own response, and the client may receive only some of these.

// WouldStamp reports whether a batch without a rule is expected to get a stamp. It does not ask the brokers.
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

// setPartOffsets records in j the offset of each part of a stored batch. offset is that of the first record
// that is no retry. It is used only if j has no offsets yet.
func (s *Step) setPartOffsets(j *step.Joined, claims []stamp.Claim, offset int64) {
	if j.Offsets == nil {
		for _, fresh := range countNewByPart(j.Counts, claims) {
			j.Offsets = append(j.Offsets, offset)
			if offset >= 0 {
				offset += int64(fresh)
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

// offsetOf returns the offset of a client's batch. restOffset is the offset of its first record that is no
// retry.
func (s *Step) offsetOf(claims []stamp.Claim, restOffset int64) int64 {
	if restOffset < 0 && countNew(claims) > 0 {
		return step.UnknownOffset
	}
	return s.cfg.Receipts.Offset(claims, restOffset)
}

// countNewByPart returns how many records of each part are no retries.
func countNewByPart(counts []int32, claims []stamp.Claim) []int32 {
	fresh := make([]int32, len(counts))
	for n, count := range counts {
		fresh[n] = int32(countNew(claims[:count]))
		claims = claims[count:]
	}
	return fresh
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

// BeforePartialDelivery records in the journal that the client is about to get the responses for the first parts of
// a group's batches. The caller holds the connection's lock.
func (s *Step) BeforePartialDelivery(p *step.Request, answered int) {
	for i := range p.Stamps {
		st := &p.Stamps[i]
		records, areAll := p.Group.Joined[i].RecordsBefore(answered)
		switch {
		case areAll:
			s.cfg.Receipts.BeforeDelivery(&st.Batch)
		case records > 0:
			s.cfg.Receipts.BeforePartialDelivery(&st.Batch, records)
		}
	}
}

// dropDelivered handles a joined batch i whose first parts' successes have reached the client. It removes
// these parts from the batch's step.Stamp, since they must not become an open copy. It returns how many of the
// records that were sent belong to them. The caller holds the connection's lock.
func (s *Step) dropDelivered(p *step.Request, i int) (sent int) {
	st := &p.Stamps[i]
	if p.Group == nil || p.Group.Delivered == 0 || !st.ReportsSuccess() {
		return 0
	}
	sent, areAll := p.Group.Joined[i].RecordsBefore(p.Group.Delivered)
	if areAll {
		s.cfg.Receipts.Delivered(&st.Batch)
		st.Sent, st.Claims = false, nil
		return 0
	}
	if st.Claims != nil {
		var delivered receipts.Batch
		delivered.Claims, st.Claims = st.Claims[:sent], st.Claims[sent:]
		s.cfg.Receipts.Delivered(&delivered)
		sent = countNew(delivered.Claims)
		st.Sent = st.Sent && countNew(st.Claims) > 0
	}
	if st.Keyed != nil { // package keying may have left out further records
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
