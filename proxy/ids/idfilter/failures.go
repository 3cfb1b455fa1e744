package idfilter

import (
	"context"
	"errors"
	"slices"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// This file gives the parts of a job their results after an error.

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
		j.writeUnchecked(err == errRefused && m.Cause == produceerr.LostReplicas && j.progress.IsLast(&j.batch.Verdict))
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
	if j.batch != nil && j.progress.IsVerified() && !j.batch.Rule.HasLetters() { // a repeat may lack its letter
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
		j.report.CountUnchecked(j.w.To.Name, int(part.Header().RecordCount))
		rest := idsOf(part).Unchecked(part.Batch, int(part.Header().RecordCount))
		j.chooseReplays(rest)
		part.Request.Stamps[part.Index].IDs, part.Outcome = rest, core.Unstamped
	}
}
