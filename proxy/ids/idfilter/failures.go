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

// This file gives the parts of a job their results after an error. One bad part must not fail the others that were joined with
// it. So those go back to the writer without a result, and come again in a later job. To "halve" a job is to give all its parts
// back, and let the next job take only half of them.

// refuse makes the error response a the result of one part. The metrics blame Oncegate for it, unless j.isRefused is set.
func (j *job) refuse(part *writer.Part, a wire.PartitionResponse) {
	part.Result = writer.Result{Outcome: core.NotStored, Response: a, IsOwnError: !j.isRefused}
}

// blame refuses the parts for which refusalOf returns an error, and gives the others back to the writer. It reports whether any
// part is to blame. An idempotent client's parts must get their results in order, so only its first part can be refused. A later
// one goes back, too, until it is the first of a job.
func (j *job) blame(refusalOf func(share) *wire.PartitionResponse) (isAny bool) {
	keepsOrder := j.batch.Producer.ID >= 0 // the client is idempotent
	for n, sh := range j.shares() {
		if keepsOrder && isAny {
			break
		}
		refusal := refusalOf(sh)
		switch {
		case refusal == nil:
			j.nextJobParts++ // the next job may join as many parts as are blameless
		case keepsOrder && n > 0: // it goes back, since the parts before it have no result yet
			isAny = true
		default:
			isAny = true
			j.refuse(sh.Part, *refusal)
		}
	}
	return isAny
}

// refuseRecords passes a broker's refusal to the parts that have caused it, and gives the others back to the writer. If the topic
// is the cause, or smaller batches would fail too, all parts get it. If it does not show which part is bad, the job is halved.
func (j *job) refuseRecords(a wire.PartitionResponse) {
	j.isRefused = true
	a = a.Renumbered(j.batch.Verdict.Write)                   // the broker has seen only the written records
	if j.batch.Verdict.Claim.Slot.Partition != j.w.To.Index { // the response is about another partition's log
		a.LogStartOffset = step.UnknownOffset
	}
	if j.blameCodec(a) {
		return
	}
	smallerWouldFail := j.latestWrite.Lasts
	isAboutAll := len(j.w.Parts) == 1 || smallerWouldFail || produceerr.OfCode(a.ErrorCode).Cause == produceerr.Topic
	if isAboutAll {
		for _, part := range j.w.Parts {
			j.refuse(part, a)
		}
		return
	}
	mayListBadRecords := a.Details != nil && a.Details.Partition != nil
	isAnyBlamed := mayListBadRecords && j.blame(func(sh share) *wire.PartitionResponse {
		own := a.ForRecords(int32(sh.first), int32(sh.end-sh.first))
		if len(own.Details.Partition.ErrorRecords) == 0 {
			return nil
		}
		return &own
	})
	if !isAnyBlamed { // in the end, a part that Kafka refuses goes alone, and gets Kafka's own response
		j.halve()
	}
}

// blameCodec refuses the parts with the batch's compression codec, if the broker does not take it, and reports whether it did.
// A joined batch has the codec of its first compressed part. The parts with another codec go back, and may pass in a later job.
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

// passOnFinalError gives the job's parts a broker's error that clients don't retry, and that blames neither records nor topic.
// The partition's later parts go on, since no retry will come that they could overtake. If the batch is surely not stored,
// refuseRecords takes over, and may halve the job: a smaller batch may pass.
func (j *job) passOnFinalError(a wire.PartitionResponse) {
	if j.latestWrite.Outcome == core.NotStored {
		j.refuseRecords(a)
		return
	}
	// The batch may be stored, so it is not halved. Its ids stay pending in their slot.
	j.isRefused, a.BaseOffset = true, step.UnknownOffset
	for _, part := range j.w.Parts {
		j.refuse(part, a)
		part.Lost = j.latestWrite.Lost
	}
}

// handleFailure handles the error that has ended a job. If it can, it deals with the job's parts alone, and returns nil: they are
// refused, go back to the writer, or are written unchecked (acks=0). Otherwise it returns an error for all waiting parts of the
// partition. The client then sends them all again, so none overtakes the failed ones.
func (j *job) handleFailure(err error) *wire.PartitionResponse {
	if err == nil || err == errNewTopic { // after errNewTopic, the parts go back, and the next job reads their ids again
		return nil
	}
	a := j.responseFor(err)
	m := produceerr.OfCode(a.ErrorCode)
	switch {
	case j.ctx.Err() != nil: // the writer has failed, or the connection has ended: all parts fail, below
	case err == errWriteFailed && (m.Cause == produceerr.Records || m.Cause == produceerr.Topic): // the broker's refusal
		j.refuseRecords(a)
		return nil
	case m.Cause == produceerr.Records && len(j.w.Parts) > 1: // Oncegate's own refusal, which names no part
		j.halve()
		return nil
	case m.Cause == produceerr.Records || m.Cause == produceerr.Topic:
		for _, part := range j.w.Parts {
			j.refuse(part, a)
		}
		return nil
	case j.usesAcks0() && m.Cause != produceerr.NotLeader:
		// This was the job's last write. The leader has it, and only lacks replicas.
		isAppended := err == errWriteFailed && m.Cause == produceerr.LostReplicas && j.progress.IsLast(&j.batch.Verdict)
		j.writeUnchecked(isAppended)
		return nil
	case err == errWriteFailed && m.BelongsToBatch() && !j.latestWrite.AllFailed: // an error that clients don't retry
		j.passOnFinalError(a)
		return nil
	}
	for _, part := range j.w.Parts {
		writeMayStillArrive := j.latestWrite.Lost || j.latestWrite.AllFailed
		part.Lost, part.IsOwnError = writeMayStillArrive, err != errWriteFailed
	}
	return &a
}

// responseFor returns the response that the client gets for the error that has ended a job. A failed write gets the broker's own
// response. But the write may have gone to another partition, where an earlier batch has claimed the ids. A retriable error from
// there would mislead the client about its own partition, so it becomes REQUEST_TIMED_OUT.
func (j *job) responseFor(err error) wire.PartitionResponse {
	inOtherPartition := j.batch != nil && j.batch.Verdict.Claim != nil && j.batch.Verdict.Claim.Slot.Partition != j.w.To.Index
	switch a := j.latestWrite.Response; {
	case err == errWriteFailed && (!inOtherPartition || produceerr.OfCode(a.ErrorCode).Final()):
		return a
	case err == errWriteFailed, errors.Is(err, context.Canceled):
		return step.Failure(wire.RequestTimedOut)
	case kafkalog.IsElsewhere(err) && !inOtherPartition: // the broker no longer leads the client's partition
		err = ask.Refusal(wire.NotLeaderOrFollower)
	}
	hasProducerID := j.w.Parts[0].Header().ProducerID >= 0
	return step.Failure(j.refusalCode(j.codeFor(err, j.w.To.Name), hasProducerID))
}

// writeUnchecked has the writer store the parts of a failed job without a check of their ids. It is for a client with acks=0,
// which never retries: a duplicate is better than a loss. Records that are known to be stored are left out.
//
// isAppended says that the leader has the batch, but too few replicas. Nothing is written then, since Kafka alone would promise
// no more.
func (j *job) writeUnchecked(isAppended bool) {
	var stored []bool
	// A record with a stored id is left out only if the topic is confirmed to be the same, and no dead letter may be due for it.
	if j.batch != nil && j.progress.IsVerified() && !j.batch.Rule.HasLetters() {
		stored = j.cfg.IDs.StoredRecords(j.batch)
	}
	for _, part := range j.w.Parts {
		count := len(idsOf(part).Records)
		own := stored[:min(count, len(stored))]
		stored = stored[len(own):]
		isAllStored := len(own) > 0 && !slices.Contains(own, false)
		if isAppended || isAllStored {
			success := step.BareSuccess()
			part.Result = writer.Result{Outcome: core.Stored, Response: success, WrittenAt: step.UnknownOffset}
			continue
		}
		if slices.Contains(own, true) {
			if rest, err := subsetOf(part.Batch, func(i int) bool { return !own[i] }); err == nil {
				part.Shorten(rest)
			}
		}
		j.report.CountUnchecked(j.w.To.Name, int(part.Header().RecordCount))
		withoutIDs := idsOf(part).Unchecked(part.Batch, int(part.Header().RecordCount))
		// Without ids there are no replays, so this only opens the barriers of old records.
		j.chooseReplays(withoutIDs)
		part.Request.Stamps[part.Index].IDs, part.Outcome = withoutIDs, core.Unstamped // it is written like a part without a rule
	}
}
