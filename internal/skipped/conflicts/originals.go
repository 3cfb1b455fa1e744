package conflicts

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"slices"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/internal/ids/originals/plan"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
)

// This file reads the originals of a sample.

// Limits for one sample. They bound its memory and its processor time.
const (
	sureReads = 4         // it gets more only while reads are to spare
	maxBytes  = 256 << 10 // of its skipped records, but for the last one. Their originals may take four times as much
	nearBytes = 16 << 10  // originals that lie so close share a read
)

// examination is the work on one sample.
type examination struct {
	*counts.Sample
	study  *Study
	pace   budget
	sizer  plan.Sizer
	id     *identity.Identity
	reader identity.Reader
	census *fields.Census
	pairs  []*pair // by the places of their originals
	bytes  int     // of the originals
	looks  int     // at stored records
}

// pair is a skipped record with its original.
type pair struct {
	counts.Skip
	id       []byte
	skipped  *identity.Record
	original *identity.Record // nil unless it is found
	place    place
}

// place says what the log has where an original should be.
type place uint8

const (
	notAsked place = iota
	unread         // the read has failed, or Kafka has deleted the record
	found
	noRecord // the log may end before it
	otherID
)

func (s *Study) newExamination(ctx context.Context, sample *counts.Sample, pace budget) (e *examination, err error) {
	e = &examination{Sample: sample, study: s, pace: pace, reader: identity.Reader{Registry: s.Registry, Topic: sample.Topic}}
	e.census = new(fields.Census)
	e.sizer.MaxGap = nearBytes
	if e.id, err = identity.Of(sample.Identity); err != nil {
		return nil, err
	}
	if e.pairs, err = pairsOf(sample); err != nil {
		return nil, err
	}
	for _, p := range e.pairs {
		id, _, _ := e.reader.Read(ctx, e.id, p.skipped)
		p.id = bytes.Clone(id)
	}
	// A record without an id was skipped by its sequence number, as Kafka would have done.
	e.pairs = slices.DeleteFunc(e.pairs, func(p *pair) bool { return len(p.id) == 0 })
	slices.SortStableFunc(e.pairs, func(a, b *pair) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	return e, nil
}

// pairsOf copies some of the skipped records. An open batch holds memory that writes need, so it must not wait for Kafka.
func pairsOf(sample *counts.Sample) (all []*pair, err error) {
	batch, err := records.Open(sample.Batch)
	if err != nil {
		return nil, err
	}
	defer batch.Release()
	var r identity.Record
	size := 0
	for _, i := range rand.Perm(len(sample.Skips)) {
		if skip := sample.Skips[i]; size < maxBytes && batch.Record(skip.Record, &r) {
			all = append(all, &pair{Skip: skip, skipped: r.Clone()})
			size += r.Bytes()
		}
	}
	return all, nil
}

// readOriginals looks for the originals, and drops the pairs that lie beyond the limits.
func (e *examination) readOriginals(ctx context.Context) {
	for _, p := range e.pairs {
		if p.Offset < 0 || e.study.Cluster.LacksLogin() {
			p.place = unread
		}
	}
	for reads := 0; reads < sureReads || e.pace.reads.Tokens() > sureReads; reads++ {
		left := slices.DeleteFunc(slices.Clone(e.pairs), func(p *pair) bool { return p.place != notAsked })
		if len(left) == 0 || e.isFull() || reads > 0 && e.pace.reads.Wait(ctx) != nil {
			break
		}
		// One read may bring all of a partition's. The last sure one is for the newest, since Kafka loses the end of a log first.
		partition := left[rand.N(len(left))].Partition
		left = slices.DeleteFunc(left, func(p *pair) bool { return p.Partition != partition })
		isInDebt := reads > 0 && e.pace.spareBytes() < 0
		if reads == sureReads-1 || isInDebt {
			left = left[len(left)-1:]
		}
		e.readOnce(ctx, left)
		if isInDebt {
			break
		}
	}
	e.pairs = slices.DeleteFunc(e.pairs, func(p *pair) bool { return p.place == notAsked })
}

func (e *examination) isFull() bool { return e.bytes >= 4*maxBytes }

// readOnce reads from the first of some originals in one partition.
func (e *examination) readOnce(ctx context.Context, wanted []*pair) {
	first, size, got := wanted[0], e.sizeFor(wanted), 0
	var next int64
	// After an error, checkLosses asks where the log ends.
	_ = e.study.client.Log(e.study.Cluster, e.Topic, first.Partition).Run(ctx, func(log *kafkalog.Reader) (err error) {
		next, err = originals.Fetch(ctx, log, &e.sizer, first.Offset, size, func(h *wire.BatchHeader, raw []byte) {
			got += len(raw)
			e.searchBatch(ctx, h, raw, wanted)
		})
		return err
	})
	e.pace.pay(max(got, int(size))) // the broker may also have sent a part of the next batch
	for _, p := range wanted {
		switch {
		case p.place != notAsked, e.isFull():
		case p.Offset < next: // retention or compaction has removed it
			p.place = unread
		case got == 0 && next <= first.Offset:
			p.place = noRecord
		}
	}
}

// sizeFor returns the size of a read from the first of some originals.
func (e *examination) sizeFor(wanted []*pair) int32 {
	size := int(e.sizer.Size(func(yield func(int64) bool) {
		for _, p := range wanted {
			if !yield(p.Offset) {
				return
			}
		}
	}))
	if len(wanted) > 1 { // a sample has too few reads to spend one on learning the size of a batch
		size = max(size, nearBytes)
	}
	if e.needsUsualFields() {
		const neighbours = 8 // a field is usual if several messages have it
		size = max(size, nearBytes, neighbours*wanted[0].skipped.Bytes())
	}
	return int32(min(size, plan.MaxBytes, max(nearBytes, e.pace.spareBytes())))
}

// searchBatch looks for originals in a stored batch. Its other records show which fields are usual.
func (e *examination) searchBatch(ctx context.Context, h *wire.BatchHeader, raw []byte, wanted []*pair) {
	wanted = slices.DeleteFunc(slices.Clone(wanted), func(p *pair) bool {
		return p.Offset < h.BaseOffset || p.Offset > h.BaseOffset+int64(h.LastOffsetDelta)
	})
	if len(wanted) == 0 && !e.needsUsualFields() || e.isFull() {
		return
	}
	batch, isWhole, err := records.DecodeStored(raw) // reading an id may wait for the Schema Registry
	if err != nil {
		return
	}
	defer batch.Release()
	for _, p := range wanted {
		if isWhole {
			e.match(ctx, batch, int(p.Offset-h.BaseOffset), []*pair{p})
		}
	}
	// Compaction changes the records' places in their batch. And of two Oncegates that fill a slot with the same ids, each
	// may have another order.
	wanted = slices.DeleteFunc(wanted, func(p *pair) bool { return p.place == found })
	// A broker that sets the timestamps may have changed an id that has one.
	isSure := isWhole && !(h.LogAppendTime() && e.id.Has(identity.KindTimestamp))
	for i := 0; i < batch.Len() && (len(wanted) > 0 || e.needsUsualFields()); i++ {
		isRead := e.match(ctx, batch, i, wanted)
		isSure = isSure && isRead
	}
	for _, p := range wanted {
		if p.place != found && isSure {
			p.place = otherID
		}
	}
}

func (e *examination) needsUsualFields() bool {
	const maxLooks = 200 // a topic may have only a few ids
	return !e.census.IsFull() && e.looks < maxLooks
}

// match makes record i the original of the pairs that have its id. It reports false if it can't tell.
func (e *examination) match(ctx context.Context, batch *records.Batch, i int, wanted []*pair) (isRead bool) {
	var r identity.Record
	if e.isFull() || i >= batch.Len() || !batch.Record(i, &r) {
		return false
	}
	e.looks++
	id, lack, err := e.reader.Read(ctx, e.id, &r)
	if err != nil || lack.Why != identity.Found {
		return err == nil && !lack.Why.IsOfRegistry()
	}
	for _, p := range wanted {
		if p.place != found && bytes.Equal(id, p.id) {
			p.original, p.place = r.Clone(), found
			e.bytes += r.Bytes()
		}
	}
	if e.needsUsualFields() {
		e.census.See(ctx, &e.reader, id, &r)
	}
	return true
}
