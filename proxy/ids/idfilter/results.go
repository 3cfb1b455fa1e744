package idfilter

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// This file gives each part of a job its result.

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
func (j *job) enterSlot() {
	batch, slot := j.batch, j.batch.Verdict.Claim.Slot
	if batch.Producer.ID >= 0 || j.usesAcks0() || !j.writesValueWithoutID() {
		return
	}
	for _, sh := range j.shares() {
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
		j.receipts.InSlot(sh.Part, written)
		j.inSlot = append(j.inSlot, sh.Part)
	}
}

// leaveSlot undoes enterSlot, since the slot does not hold the batch.
func (j *job) leaveSlot() {
	for _, part := range j.inSlot {
		j.receipts.OutOfSlot(part)
	}
	j.inSlot = nil
}

// succeed gives each part its success. All records are stored.
func (j *job) succeed() {
	table, batch := j.cfg.IDs, j.batch
	table.Finish(batch)
	isWritten := make([]bool, len(batch.Records))
	copy(isWritten, j.ownRecords)
	for _, i := range batch.Verdict.Write {
		isWritten[i] = true
	}
	j.report.countAcknowledged(batch)
	j.report.countSkipped(batch, isWritten)
	writtenAt := int64(step.UnknownOffset)
	if j.written != nil {
		writtenAt = j.written.offset
		j.report.countWritten(batch, j.last.Resent, j.foundFull)
	}
	offsets, isConflict := batch.PartOffsets(table, writtenAt), j.conflicts()
	for n, sh := range j.shares() {
		if isConflict != nil && slices.Contains(isConflict[sh.first:sh.end], true) { // another message lies at that offset
			offsets[n] = step.UnknownOffset
		}
		r := writer.Result{Outcome: core.Stored, WrittenAt: step.UnknownOffset}
		if len(sh.write) > 0 {
			r.Response, r.Resent, r.Lost, r.Newest = j.logFields, j.last.Resent, j.last.Lost, j.last.Newest
			if writtenAt >= 0 {
				r.WrittenAt = writtenAt + int64(sh.rank)
			}
		} else {
			r.Response = j.repeatedSuccess(offsets[n])
		}
		r.Response.BaseOffset = offsets[n]
		for _, written := range isWritten[sh.first:sh.end] {
			if !written {
				r.Skipped++
			}
		}
		sh.Result = r
	}
	j.report.countDeleted(batch, isWritten) // only now, since repeatedSuccess may have learnt where the log starts
}

// conflicts says of each record whether it is skipped although it may differ from the original that the core has named. It returns
// nil if none is.
func (j *job) conflicts() (all []bool) {
	batch := j.batch
	for r := range batch.Verdict.Repeats() {
		if !r.Conflicts && !j.deadLetters.isFlagged[r.Index] && batch.LikenessOf(r.Index) != originals.RepeatOfCopy {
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
func (j *job) repeatedSuccess(offset int64) wire.PartitionResponse {
	a, at := step.Failure(wire.None), j.partition()
	a.Details = j.logFields.Details // the throttle time
	var lacksStart, lacksTime bool
	j.client.Topics.WithLog(at, func(l *topics.Log) {
		a.LogStartOffset = l.Start
		lacksStart = j.w.To.Version >= step.WithLogStart && (l.Start < 0 || l.StartAt != j.cfg.Clock.Seconds() && j.finished == nil)
		if l.Clock != topics.CreateTime {
			a.LogAppendTime = l.TimeOf(offset)
			lacksTime = a.LogAppendTime < 0 && !l.Hidden && offset >= 0
		}
	})
	if j.hasAskedLog || j.usesAcks0() || j.client.Disconnected.Load() || !lacksStart && !lacksTime {
		return a
	}
	j.hasAskedLog = true
	j.w.LeaveRound()
	log := (&kafkalog.ClientConn{Ask: j.w.Ask}).Reader(j.batch.Topic, at.Index)
	if lacksStart {
		if start, err := log.Start(j.ctx); err == nil {
			a.LogStartOffset = start
			j.client.NoteLogStart(at, start)
		}
	}
	if lacksTime {
		a.LogAppendTime = j.client.ReadAppendTime(j.ctx, log, at, offset)
	}
	return a
}

// refuse gives a part an error of its own.
func (j *job) refuse(part *writer.Part, a wire.PartitionResponse) {
	part.Result = writer.Result{Outcome: core.NotStored, Response: a, IsOwnError: !j.isRefused}
}

// blame refuses the parts for which refusalOf returns an error, and gives the others back to the writer. An idempotent
// client's parts keep their order, so only the first can be refused. It reports whether any part is to blame.
func (j *job) blame(refusalOf func(share) *wire.PartitionResponse) (isAny bool) {
	for n, sh := range j.shares() {
		if j.batch.Producer.ID >= 0 && isAny {
			break
		}
		refusal := refusalOf(sh)
		switch {
		case refusal == nil:
			j.limit++
		case j.batch.Producer.ID >= 0 && n > 0:
			isAny = true
		default:
			isAny = true
			j.refuse(sh.Part, *refusal)
		}
	}
	return isAny
}

// refuseRecords handles a broker's refusal of the batch's records, or of their topic.
func (j *job) refuseRecords(a wire.PartitionResponse) {
	j.isRefused = true
	a = a.Renumbered(j.batch.Verdict.Write)
	if j.batch.Verdict.Claim.Slot.Partition != j.w.To.Index {
		a.LogStartOffset = step.UnknownOffset
	}
	if j.blameCodec(a) {
		return
	}
	isAboutAll := len(j.w.Parts) == 1 || j.last.Lasts || produceerr.OfCode(a.ErrorCode).Cause == produceerr.Topic
	if isAboutAll {
		for _, part := range j.w.Parts {
			j.refuse(part, a)
		}
		return
	}
	isAny := a.Details != nil && a.Details.Partition != nil && j.blame(func(sh share) *wire.PartitionResponse {
		own := a.ForRecords(int32(sh.first), int32(sh.end-sh.first))
		if len(own.Details.Partition.ErrorRecords) == 0 {
			return nil
		}
		return &own
	})
	if !isAny { // in the end, a part that Kafka refuses goes alone, and gets Kafka's own response
		j.halve()
	}
}

// blameCodec refuses the parts with the codec of the job's batch, if the error says that the broker lacks it. It reports whether
// it did. A joined batch has the codec of its first compressed part.
func (j *job) blameCodec(a wire.PartitionResponse) bool {
	first := slices.IndexFunc(j.w.Parts, func(part *writer.Part) bool { return part.Codec() != 0 })
	if first < 0 || !produceerr.RefusesCodec(a.ErrorCode) {
		return false
	}
	return j.blame(func(sh share) *wire.PartitionResponse {
		if sh.Codec() != j.w.Parts[first].Codec() {
			return nil
		}
		return &a
	})
}

// refuseFinally handles any other error that no client retries. The parts behind the job go on.
func (j *job) refuseFinally(a wire.PartitionResponse) {
	if j.last.Outcome == core.NotStored {
		j.refuseRecords(a)
		return
	}
	// The batch may be stored, so it is not halved. Its ids stay pending in their slot.
	j.isRefused, a.BaseOffset = true, step.UnknownOffset
	for _, part := range j.w.Parts {
		j.refuse(part, a)
		part.Lost = j.last.Lost
	}
}

// failureFor gives the job's parts their results after an error. It returns the error for all parts of the partition, if
// they have to be sent again.
func (j *job) failureFor(err error) *wire.PartitionResponse {
	if err == nil || err == errNewTopic {
		return nil
	}
	a := j.responseFor(err)
	m := produceerr.OfCode(a.ErrorCode)
	switch {
	case j.ctx.Err() != nil:
	case err == errRefused && (m.Cause == produceerr.Records || m.Cause == produceerr.Topic):
		j.refuseRecords(a)
		return nil
	case m.Cause == produceerr.Records && len(j.w.Parts) > 1:
		j.halve()
		return nil
	case m.Cause == produceerr.Records || m.Cause == produceerr.Topic:
		for _, part := range j.w.Parts {
			j.refuse(part, a)
		}
		return nil
	case j.usesAcks0() && m.Cause != produceerr.NotLeader:
		j.writeUnchecked(err == errRefused && m.Cause == produceerr.LostReplicas && j.isLastTurn())
		return nil
	case err == errRefused && m.BelongsToBatch() && !j.last.AllFailed:
		j.refuseFinally(a)
		return nil
	}
	for _, part := range j.w.Parts {
		part.Lost, part.IsOwnError = j.last.Lost || j.last.AllFailed, err != errRefused
	}
	return &a
}

// responseFor returns the response that an error stands for.
func (j *job) responseFor(err error) wire.PartitionResponse {
	isElsewhere := j.batch != nil && j.batch.Verdict.Claim != nil && j.batch.Verdict.Claim.Slot.Partition != j.w.To.Index
	switch a := j.last.Response; {
	case err == errRefused && (!isElsewhere || produceerr.OfCode(a.ErrorCode).Final()):
		return a
	case err == errRefused, errors.Is(err, context.Canceled): // another partition's error would mislead the client
		return step.Failure(wire.RequestTimedOut)
	case kafkalog.IsElsewhere(err) && !isElsewhere: // the client has to find the leader
		err = ask.Refusal(wire.NotLeaderOrFollower)
	}
	return step.Failure(j.refusalCode(j.codeFor(err, j.w.To.Name), j.w.Parts[0].Header().ProducerID >= 0))
}

// writeUnchecked handles an error for a client with acks=0, which never retries. The records that are not known to be stored
// are written without a check, since a duplicate is better than a loss. But if the leader has appended the batch, Kafka alone
// would promise no more.
func (j *job) writeUnchecked(isAppended bool) {
	var stored []bool
	if j.batch != nil && j.isVerified && !j.batch.Rule.HasLetters() { // a repeat may lack its letter
		stored = j.cfg.IDs.StoredRecords(j.batch)
	}
	for _, part := range j.w.Parts {
		count := len(idsOf(part).Records)
		own := stored[:min(count, len(stored))]
		stored = stored[len(own):]
		if isAppended || len(own) > 0 && !slices.Contains(own, false) {
			part.Result = writer.Result{Outcome: core.Stored, Response: step.Failure(wire.None), WrittenAt: step.UnknownOffset}
			continue
		}
		if slices.Contains(own, true) {
			if rest, err := subsetOf(part.Batch, func(i int) bool { return !own[i] }); err == nil {
				part.Shorten(rest)
			}
		}
		j.report.countUnchecked(j.w.To.Name, int(part.Header().RecordCount))
		rest := idsOf(part).Unchecked(part.Batch, int(part.Header().RecordCount))
		j.chooseReplays(rest)
		part.Request.Stamps[part.Index].IDs, part.Outcome = rest, core.Unstamped
	}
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
