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

// This file gives each part of a job its result when all records are stored or skipped. A job decides on its parts as one batch,
// but the client needs a response for each. The file also prepares the parts' receipts, in case the client misses that response.

// results gathers from turn to turn what the job's parts are told in the end.
type results struct {
	nextJobParts int                    // how many of the parts without a result the next job may join; 0 for no limit
	latestWrite  writer.Result          // of the last write
	isRefused    bool                   // the broker has refused the batch's records
	logFields    wire.PartitionResponse // the last success, as the client may see it
	filled       *filledSlot            // nil unless the last turn has stored its records
	inSlot       []*writer.Part         // the parts that get a receipt if their client misses the response
	ownRecords   []bool                 // for each record: an earlier turn has written it into a slot of this job; nil for none
	counted      idreport.Counted       // the records that earlier turns have counted as stored
}

// filledSlot is a slot that holds the records of a job's last turn.
type filledSlot struct {
	slot   ids.Slot
	offset int64 // −1 if the offsets of its records are not known
}

// share is where a part's records lie in the job's batch.
type share struct {
	*writer.Part
	first, end int   // the indexes of its records are first to end−1
	write      []int // the indexes of those that the verdict writes
	rank       int   // how many records the verdict writes before them
}

// shares yields the job's parts in their order, each with the place of its records in the joined batch. So a result for the whole
// batch can be divided among the parts.
func (j *job) shares() iter.Seq2[int, share] {
	return func(yield func(int, share) bool) {
		var sh share
		write := j.batch.Verdict.Write
		for n, part := range j.w.Parts {
			sh = share{Part: part, first: sh.end, end: sh.end + int(j.batch.Parts[n]), rank: sh.rank + len(sh.write)}
			count, _ := slices.BinarySearch(write[sh.rank:], sh.end) // write is in ascending order
			sh.write = write[sh.rank:][:count]
			if !yield(n, sh) {
				return
			}
		}
	}
}

// prepareReceipts lets Oncegate recognise the retry of a value without an id, which only a receipt can. Before the job's last
// write, it notes where each part's records will lie in the slot. If the client misses the response, the note becomes a receipt.
//
// It does nothing unless the batch writes such a value. But then each part that writes any record gets the note. Say a part is
// "delete k". Without a receipt, its retry would be stored again, and so the values after it, too.
func (t *jobTurn) prepareReceipts() {
	batch, slot := t.batch, t.batch.Verdict.Claim.Slot
	hasProducerID := batch.Producer.ID >= 0 // then its sequence numbers show a retry; a client with acks=0 never retries
	if hasProducerID || t.usesAcks0() || !t.core.WritesValueWithoutID() {
		return
	}
	for _, sh := range t.shares() {
		isWritten := func(i int) bool { _, found := slices.BinarySearch(sh.write, sh.first+i); return found }
		if len(sh.write) == 0 {
			continue
		}
		var written []byte // nil if all of the part's records are written
		if len(sh.write) < sh.end-sh.first {
			var err error
			if written, err = subsetOf(sh.Batch, isWritten); err != nil {
				continue
			}
		}
		sh.Stamp = core.Stamp{ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: sequence.Add(slot.First, int32(sh.rank))}
		sh.Before, sh.Near = int32(sh.rank), slot.From // the records before it in the slot; where a search begins
		t.receipts.InSlot(sh.Part, written)
		t.inSlot = append(t.inSlot, sh.Part)
	}
}

// withdrawReceipts withdraws the notes that the job's parts lie in a slot, since the slot does not hold the batch. Otherwise they
// could become receipts for records that are not there.
func (j *job) withdrawReceipts() {
	for _, part := range j.inSlot {
		j.receipts.OutOfSlot(part)
	}
	j.inSlot = nil
}

// acknowledge gives each part its success, once all records are stored or skipped, and counts both sorts. A part that has only
// repeats gets the offset of its originals. A part with a conflict gets no offset, since its original is another message.
func (t *jobTurn) acknowledge() {
	table, batch := t.cfg.IDs, t.batch
	table.Finish(batch)
	isWritten := make([]bool, len(batch.Records)) // in any turn of this job; sh.write has only the last turn
	copy(isWritten, t.ownRecords)
	for _, i := range batch.Verdict.Write {
		isWritten[i] = true
	}
	t.report.CountAcknowledged(batch, t.counted)
	t.report.CountSkipped(batch, isWritten)
	t.report.TraceSkipped(batch, isWritten, t.progress.IsFlagged)
	writtenAt := int64(step.UnknownOffset)
	if t.filled != nil {
		writtenAt = t.filled.offset
		t.report.CountLastTurn(batch, t.latestWrite.Resent, t.foundFull)
	}
	offsets, isConflict := batch.PartOffsets(table, writtenAt), t.conflicts()
	for n, sh := range t.shares() {
		if isConflict != nil && slices.Contains(isConflict[sh.first:sh.end], true) {
			offsets[n] = step.UnknownOffset
		}
		r := writer.Result{Outcome: core.Stored, WrittenAt: step.UnknownOffset}
		if len(sh.write) > 0 {
			r.Response, r.Resent, r.Lost, r.Newest = t.logFields, t.latestWrite.Resent, t.latestWrite.Lost, t.latestWrite.Newest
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

// conflicts reports for each record whether it is skipped although it may differ from the original that the verdict names. The
// client must not get that original's offset as its own. conflicts returns nil if there is no such record.
func (j *job) conflicts() (all []bool) {
	batch := j.batch
	for r := range batch.Verdict.Repeats() {
		isConflict := r.Conflicts || j.progress.IsFlagged(r.Index)
		repeatsOtherCopy := batch.LikenessOf(r.Index) == originals.RepeatOfCopy // it equals another stored record with its id
		if !isConflict && !repeatsOtherCopy {
			continue
		}
		if all == nil {
			all = make([]bool, len(batch.Records))
		}
		all[r.Index] = true
	}
	return all
}

// repeatedSuccess builds the success for a part whose records were all stored before, from an offset on. No broker has answered
// this part, so the log start offset and the log append time come from earlier responses. If one is missing, it asks the leader,
// but only once in a turn, and only if the client will see the response. A field that stays unknown is −1.
func (t *jobTurn) repeatedSuccess(offset int64) wire.PartitionResponse {
	a, at := step.BareSuccess(), t.partition()
	a.Details = t.logFields.Details // the throttle time
	var lacksStart, lacksTime bool
	t.client.Topics.WithLog(at, func(l *topics.Log) {
		a.LogStartOffset = l.Start
		// A known start is good for the current second. But if the client has timed out on these records before (HasFinished),
		// any known start will do, since a round trip could make it time out again.
		isStale := l.StartAt != t.cfg.Clock.Seconds() && !t.progress.HasFinished()
		lacksStart = t.w.To.Version >= step.WithLogStart && (l.Start < 0 || isStale)
		if l.Clock != topics.CreateTime {
			a.LogAppendTime = l.TimeOf(offset)
			lacksTime = a.LogAppendTime < 0 && !l.Hidden && offset >= 0 // Hidden: the user may not read the log
		}
	})
	if t.hasAskedLog || t.usesAcks0() || t.client.Disconnected.Load() || !lacksStart && !lacksTime {
		return a
	}
	t.hasAskedLog = true
	t.w.LeaveRound() // the jobs that began with this one need not wait for the leader's answer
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

// subsetOf returns an encoded batch with those records of raw for whose index keep reports true.
func subsetOf(raw []byte, keep func(i int) bool) ([]byte, error) {
	decoded, err := records.Open(raw)
	if err != nil {
		return nil, err
	}
	defer decoded.Release()
	return decoded.Subset(keep)
}
