package idreport

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// This file tells a Tracer of the records that a rule has skipped or rejected, so that they show in their producers' traces.

// Tracer is called for each record with a traceparent header that a rule has skipped or rejected. The record's client waits
// meanwhile, so a Tracer must not block. It must be safe for concurrent use.
type Tracer func(Stopped)

// Stopped describes a record that a rule has not stored. It has nothing of the record's id, key or value.
type Stopped struct {
	Topic      string
	Partition  int32
	Reason     Reason
	IsRejected bool      // its client gets an error; otherwise it is skipped, and its client gets a success
	Original   ids.Place // its offset is −1 if there is no original, or if nobody knows where it lies

	TraceParent, TraceState []byte // the headers of W3C Trace Context, unchecked; valid only during the call
}

// Reason says why a rule has not stored a record.
type Reason string

// The reasons. Users search their traces for these words.
const (
	Repeat    Reason = "repeat"
	Conflict  Reason = "conflict"
	MissingID Reason = "missing_id"
)

var unknownPlace = ids.Place{Offset: -1}

// TraceSkipped traces the skipped records of an acknowledged batch. written is as in CountSkipped. isFlagged reports whether an
// earlier turn has found a record to be a conflict.
func (rep *Reporter) TraceSkipped(batch *idtable.Batch, written []bool, isFlagged func(i int) bool) {
	if rep.cfg.Tracer == nil || batch.Rule == idtable.WithoutIDs {
		return
	}
	var decoded *records.Batch // opened at the first skipped record, so that new messages cost nothing
	var rec identity.Record
	for r := range batch.Verdict.Repeats() {
		if written[r.Index] || batch.LacksID(r.Index) { // without an id, it is a retry that its sequence number has shown
			continue
		}
		if decoded == nil {
			var err error
			if decoded, err = records.Open(batch.Raw); err != nil {
				return
			}
			defer decoded.Release()
		}
		s := Stopped{Reason: Repeat, Original: r.Original}
		if isOffsetUnknown := r.Original.Offset < 0; isOffsetUnknown { // it may lie in this batch, which is stored now
			s.Original = rep.cfg.IDs.OriginalOf(batch, r.Index).Original
		}
		if r.Conflicts || isFlagged(r.Index) {
			s.Reason = Conflict
		} else if batch.LikenessOf(r.Index) == originals.RepeatOfCopy { // it equals another record than the verdict's
			s.Original = unknownPlace
		}
		decoded.Record(r.Index, &rec)
		rep.trace(batch, &rec, s)
	}
}

// TraceConflicts traces the conflicts that the rejection of one part names. The part begins at the index first of the batch.
func (rep *Reporter) TraceConflicts(batch *idtable.Batch, first int, rejected []kmsg.ProduceResponseTopicPartitionErrorRecord) {
	if rep.cfg.Tracer == nil {
		return
	}
	decoded, err := records.Open(batch.Raw)
	if err != nil {
		return
	}
	defer decoded.Release()
	var rec identity.Record
	for _, r := range rejected {
		i := first + int(r.RelativeOffset)
		decoded.Record(i, &rec)
		rep.trace(batch, &rec, Stopped{Reason: Conflict, IsRejected: true, Original: rep.cfg.IDs.OriginalOf(batch, i).Original})
	}
}

// TraceMissing traces the records that are rejected because they have no id. decoded has the batch's records.
func (rep *Reporter) TraceMissing(batch *idtable.Batch, decoded *records.Batch, rejected []records.Lacking) {
	if rep.cfg.Tracer == nil {
		return
	}
	var rec identity.Record
	for _, l := range rejected {
		decoded.Record(l.Record, &rec)
		rep.trace(batch, &rec, Stopped{Reason: MissingID, IsRejected: true, Original: unknownPlace})
	}
}

// trace completes s, and gives it to the tracer if rec has a traceparent. Of two headers with one name the last counts, since a
// program that forwards a message may add its own.
func (rep *Reporter) trace(batch *idtable.Batch, rec *identity.Record, s Stopped) {
	for _, h := range rec.Headers {
		switch {
		case bytes.EqualFold(h.Name, []byte("traceparent")):
			s.TraceParent = h.Value
		case bytes.EqualFold(h.Name, []byte("tracestate")):
			s.TraceState = h.Value
		}
	}
	if s.TraceParent != nil {
		s.Topic, s.Partition = batch.Topic, batch.Producer.Partition
		rep.cfg.Tracer(s)
	}
}
