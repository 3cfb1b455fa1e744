package idfilter

import (
	"iter"
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/ids/idreport"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// This file gives each part of a job its result.

// results gathers from turn to turn what the job's parts are told in the end.
type results struct {
	limit      int                    // see writer.Job.Finish
	last       writer.Result          // of the last write
	isRefused  bool                   // the broker has refused the batch's records
	logFields  wire.PartitionResponse // the last success, as the client may see it
	filled     *filledSlot            // nil unless the last turn has stored its records
	inSlot     []*writer.Part         // the parts that Receipts knows to be in a slot
	ownRecords []bool                 // see noteOwnRecords; nil for none
	counted    idreport.Counted
}

// filledSlot is a slot that holds the records of a job's last turn.
type filledSlot struct {
	slot   ids.Slot
	offset int64 // −1 if the offsets of its records are not known
}

// share is where a part's records lie in the job's batch.
type share struct {
	*writer.Part
	first, end int   // in the batch
	write      []int // those that the verdict writes
	rank       int   // how many records the verdict writes before them
}

// shares yields the job's parts, in their order.
func (j *job) shares() iter.Seq2[int, share] {
	return func(yield func(int, share) bool) {
		var sh share
		write := j.batch.Verdict.Write
		for n, part := range j.w.Parts {
			sh = share{Part: part, first: sh.end, end: sh.end + int(j.batch.Parts[n]), rank: sh.rank + len(sh.write)}
			count, _ := slices.BinarySearch(write[sh.rank:], sh.end)
			sh.write = write[sh.rank:][:count]
			if !yield(n, sh) {
				return
			}
		}
	}
}

// enterSlot is called before the last turn's write. Only a receipt can recognise the retry of a value without an id. If the
// batch has one, all its parts get receipts. Otherwise a tombstone would be stored again, and the values after it, too.
func (t *jobTurn) enterSlot() {
	batch, slot := t.batch, t.batch.Verdict.Claim.Slot
	if batch.Producer.ID >= 0 || t.usesAcks0() || !t.core.WritesValueWithoutID() {
		return
	}
	for _, sh := range t.shares() {
		isWritten := func(i int) bool { _, found := slices.BinarySearch(sh.write, sh.first+i); return found }
		if len(sh.write) == 0 {
			continue
		}
		var written []byte
		if len(sh.write) < sh.end-sh.first {
			var err error
			if written, err = subsetOf(sh.Batch, isWritten); err != nil {
				continue
			}
		}
		sh.Stamp = core.Stamp{ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: sequence.Add(slot.First, int32(sh.rank))}
		sh.Before, sh.Near = int32(sh.rank), slot.From
		t.receipts.InSlot(sh.Part, written)
		t.inSlot = append(t.inSlot, sh.Part)
	}
}

// leaveSlot undoes enterSlot, since the slot does not hold the batch.
func (j *job) leaveSlot() {
	for _, part := range j.inSlot {
		j.receipts.OutOfSlot(part)
	}
	j.inSlot = nil
}

// acknowledge gives each part its success. All records are stored.
func (t *jobTurn) acknowledge() {
	table, batch := t.cfg.IDs, t.batch
	table.Finish(batch)
	isWritten := make([]bool, len(batch.Records))
	copy(isWritten, t.ownRecords)
	for _, i := range batch.Verdict.Write {
		isWritten[i] = true
	}
	t.report.CountAcknowledged(batch, t.counted)
	t.report.CountSkipped(batch, isWritten)
	writtenAt := int64(step.UnknownOffset)
	if t.filled != nil {
		writtenAt = t.filled.offset
		t.report.CountWritten(batch, t.last.Resent, t.foundFull)
	}
	offsets, isConflict := batch.PartOffsets(table, writtenAt), t.conflicts()
	for n, sh := range t.shares() {
		if isConflict != nil && slices.Contains(isConflict[sh.first:sh.end], true) { // another message lies at that offset
			offsets[n] = step.UnknownOffset
		}
		r := writer.Result{Outcome: core.Stored, WrittenAt: step.UnknownOffset}
		if len(sh.write) > 0 {
			r.Response, r.Resent, r.Lost, r.Newest = t.logFields, t.last.Resent, t.last.Lost, t.last.Newest
			if writtenAt >= 0 {
				r.WrittenAt = writtenAt + int64(sh.rank)
			}
		} else {
			r.Response = t.repeatedSuccess(offsets[n])
		}
		r.Response.BaseOffset = offsets[n]
		for _, written := range isWritten[sh.first:sh.end] {
			if !written {
				r.Skipped++
			}
		}
		sh.Result = r
	}
	t.report.CountDeleted(batch, isWritten) // only now, since repeatedSuccess may have learnt where the log starts
}

// conflicts says of each record whether it is skipped although it may differ from the original that the core has named. It returns
// nil if none is.
func (j *job) conflicts() (all []bool) {
	batch := j.batch
	for r := range batch.Verdict.Repeats() {
		if !r.Conflicts && !j.progress.IsFlagged(r.Index) && batch.LikenessOf(r.Index) != originals.RepeatOfCopy {
			continue
		}
		if all == nil {
			all = make([]bool, len(batch.Records))
		}
		all[r.Index] = true
	}
	return all
}

// repeatedSuccess returns the success for a part whose records were stored before, from an offset on. If the brokers'
// earlier responses lack one of its fields, it asks the leader. If that fails, the field says "unknown".
func (t *jobTurn) repeatedSuccess(offset int64) wire.PartitionResponse {
	a, at := step.Failure(wire.None), t.partition()
	a.Details = t.logFields.Details // the throttle time
	var lacksStart, lacksTime bool
	t.client.Topics.WithLog(at, func(l *topics.Log) {
		a.LogStartOffset = l.Start
		lacksStart = t.w.To.Version >= step.WithLogStart && (l.Start < 0 || l.StartAt != t.cfg.Clock.Seconds() && !t.progress.HasFinished())
		if l.Clock != topics.CreateTime {
			a.LogAppendTime = l.TimeOf(offset)
			lacksTime = a.LogAppendTime < 0 && !l.Hidden && offset >= 0
		}
	})
	if t.hasAskedLog || t.usesAcks0() || t.client.Disconnected.Load() || !lacksStart && !lacksTime {
		return a
	}
	t.hasAskedLog = true
	t.w.LeaveRound()
	log := (&kafkalog.ClientConn{Ask: t.w.Ask}).Reader(t.batch.Topic, at.Index)
	if lacksStart {
		if start, err := log.Start(t.ctx); err == nil {
			a.LogStartOffset = start
			t.client.NoteLogStart(at, start)
		}
	}
	if lacksTime {
		a.LogAppendTime = t.client.ReadAppendTime(t.ctx, log, at, offset)
	}
	return a
}

// subsetOf returns a batch with some records of another.
func subsetOf(raw []byte, keep func(i int) bool) ([]byte, error) {
	decoded, err := records.Open(raw)
	if err != nil {
		return nil, err
	}
	defer decoded.Release()
	return decoded.Subset(keep)
}
