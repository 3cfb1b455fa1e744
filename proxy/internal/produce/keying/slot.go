package keying

import (
	"context"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/replay"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/passthrough"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/receipts"
	"github.com/oncegate/oncegate/proxy/internal/resolve"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// lookUp reserves a new slot for each batch, and looks up their ids.
func (s *Step) lookUp(p *step.Request, batches ...*keyed.Batch) (err error) {
	for _, kb := range batches {
		st := &p.Stamps[kb.Index]
		st.ReleaseSlot()
		if kb.ReusesProducerID {
			kb.NewSlot, err = s.clientSlot(kb, st)
		} else {
			kb.NewSlot, err = s.reserveSlot(kb, st)
		}
		if err != nil {
			return err
		}
		kb.LacksRead = s.ask.LacksRead(&s.view.Partitions[kb.Index])
		s.acks0.attemptsOn(kb.Index).note(kb.NewSlot, reserved) // does nothing unless the client uses acks=0
	}
	unchecked, err := s.store.Prepare(s.client.Ctx, batches, s.flush)
	s.claimFailed = err != nil
	s.cfg.Stats.KeysUnchecked.Add(uint64(unchecked))
	for _, kb := range batches {
		if unchecked > 0 {
			s.report.noticeBatch(kb, storeWasDown)
		}
		if kb.Claimed {
			p.Stamps[kb.Index].Keyed = kb
		}
	}
	return err
}

// lookUpAgain calls lookUp for a batch, together with the request's other batches that need it now.
func (s *Step) lookUpAgain(p *step.Request, kb *keyed.Batch) error {
	isAlone := false
	_, err := s.lookups.Call(&s.ask.Tasks, kb, func(all []*keyed.Batch) ([]struct{}, error) {
		isAlone = len(all) == 1
		return make([]struct{}, len(all)), s.lookUp(p, all...)
	})
	if err != nil && !isAlone { // the error may be about another batch
		return s.lookUp(p, kb)
	}
	return err
}

// fillSlot writes records into the slot in which their ids are pending, and finds out what the slot holds.
// Afterwards the batch needs a new verdict. The slot may be in another partition than the client's batch. If the
// leader of that partition responds with an error, fillSlot returns that response.
func (s *Step) fillSlot(kb *keyed.Batch, fallback *passthrough.Fallback, deadline time.Time) (refusal *wire.PartitionResponse, err error) {
	ctx, cancel := context.WithDeadline(s.client.Ctx, deadline)
	defer cancel()
	k, v := s.cfg.Keys, &kb.Verdict
	fallback.NeedsLookup = false
	s.conn.Flush()
	closed, err := s.login.CloseUnused(ctx, kb)
	if closed || err != nil {
		return nil, err
	}
	// The batch must not overtake the earlier ones that the broker has refused.
	if !s.acks0.isAttempting() && s.ask.HasMoved(&s.view.Partitions[kb.Index]) {
		s.store.Withdraw(kb)
		notLeader := step.Failure(wire.NotLeaderOrFollower)
		return &notLeader, nil
	}
	job, err := s.fillJob(ctx, kb, fallback.MustFence(kb))
	if err != nil {
		return nil, err
	}
	res := resolve.Run(ctx, job)
	s.report.noteFill(kb, &res)
	switch {
	case res.Outcome == resolver.Stored:
		// The slot holds the records that were written.
		s.noteFilled(topics.Partition{Topic: kb.Producer.Topic, Index: v.Claim.Slot.Partition}, job.Batch)
		if v.Sure {
			k.NoteIDsStored(kb, res.Offset)
		} else {
			k.NoteSlotMarks(kb, writtenMarks(kb), res.Offset)
		}
	case res.Outcome == resolver.Refused, res.Why == resolver.Ambiguous:
		// The leader has responded with an error.
		response := wire.Refused(*res.Appended.Partition(), v.Write)
		return &response, nil
	case res.Outcome != resolver.Unknown, res.Why == resolver.Failure:
		// The log was read, or a request has failed.
		return nil, s.noteSlot(ctx, kb, &res)
	case res.Untouched:
		// The slot can't be reached or read, and nothing was written.
		return nil, fallback.Run(ctx, &s.login, kb, res.Why)
	case res.Why == resolver.NotShown:
		// The log shows nothing yet.
		giveUp := s.store.CountFailedSearch(v.Claim)
		if !giveUp {
			return nil, receipts.ErrNotFound
		}
		fallback.Abandon(&s.login, kb, res.Why)
	default:
		// The slot is full, and the user may not read it.
		k.NoteSlotFull(kb)
		fallback.Abandon(&s.login, kb, res.Why)
	}
	return nil, nil
}

// fillJob returns the job that writes the records of a batch's verdict. If onlyFences is set, the job only makes sure
// that the slot is full.
func (s *Step) fillJob(ctx context.Context, kb *keyed.Batch, onlyFences bool) (job resolve.Job, err error) {
	k, v := s.cfg.Keys, &kb.Verdict
	slot := v.Claim.Slot
	if onlyFences {
		job = s.jobFor(kb, slot, resolver.Write)
		job.Batch, err = kb.FirstToWrite(s.view.RecordsOf(kb.Index))
	} else {
		job = s.jobFor(kb, slot, resolver.Fill)
		job.Batch, job.Joined, err = kb.BatchForSlot(k, s.view.RecordsOf(kb.Index))
		job.MayLackRead = job.UsesClientLogin || s.ask.LacksRead(&s.view.Partitions[kb.Index])
	}
	if err != nil {
		return job, err
	}
	wire.StampBatch(job.Batch, slot.ProducerID, slot.Epoch, slot.First)
	s.conn.Flush()

	earlierAttempts := s.acks0.attemptsOn(kb.Index)
	isCounted := s.store.IsShared() && earlierAttempts.mayHaveFilled(slot) // the store still counts the batch as a writer
	job.Search.Likely = likelyTimestamp(kb)
	job.SuccessIsProof = v.Sure
	job.MustAddWriter = !isCounted
	job.MayBeForgotten = s.store.IsExpired(kb) || s.mayBeForgotten(kb, v.Claim)
	job.Emulated = s.cfg.Dialer.Emulates()
	job.ReusesProducerID = v.Claim.Borrowed()
	job.InOtherPartition = slot.Partition != kb.NewSlot.Partition
	k.NoteSending(kb)
	if job.MayLackRead && !v.Sure {
		job.HasAllRecords, err = s.store.WritesAllClaimed(ctx, kb)
		if err != nil {
			return job, err
		}
	}
	job.AddWriter = func(ctx context.Context) (bool, error) {
		return s.newWriters.Call(&s.ask.Tasks, kb, func(all []*keyed.Batch) ([]bool, error) { return s.store.AddWriters(ctx, all) })
	}
	job.Wrote = func(a kafkalog.Appended, m produceerr.Meaning, err error) {
		if onlyFences {
			earlierAttempts.noteFence(slot)
		} else {
			earlierAttempts.noteWrite(slot, a, m, err)
		}
		s.login.NoteResponse(m)
		if err == nil {
			s.client.NoteLogStart(topics.Partition{Topic: kb.Producer.Topic, Index: slot.Partition}, a.Partition().LogStartOffset)
		}
		switch {
		case m.Taken:
			k.NoteSlotTaken(kb)
		case m.Outcome == produceerr.Refused && !isCounted:
			s.store.Refused(kb)
		case m.Outcome == produceerr.Unknown:
			k.NoteInDoubt(kb, err != nil || a.Lost)
		}
	}
	return job, nil
}

// likelyTimestamp returns the probable timestamp of the first attempt for a batch's verdict.
func likelyTimestamp(kb *keyed.Batch) time.Time {
	if claimed := kb.Verdict.Claim.At; kb.OldestTimestamp > claimed { // the retry has new timestamps
		return time.UnixMilli(claimed).Add(-time.Second)
	}
	return time.UnixMilli(kb.OldestTimestamp)
}

// jobFor returns a resolver job for a slot in the batch's topic.
func (s *Step) jobFor(kb *keyed.Batch, slot keys.Slot, goal resolver.Goal) resolve.Job {
	log := s.ask.Log(kb.Topic, slot.Partition)
	if slot.Partition == kb.Producer.Partition {
		log = s.ask.LogOf(kb.Index)
	}
	if goal == resolver.Fill && !kb.Verdict.Sure {
		log = log.ReadingAhead(slot.From)
	}
	mayRead := func(ctx context.Context, offset int64) (bool, error) {
		if isListed, _ := s.ask.ListsRead(kb.Index); isListed {
			return true, nil
		}
		return log.MayRead(ctx, offset)
	}
	return resolve.Job{
		Task:    resolver.Task{Goal: goal, From: slot.From, Slot: produceerr.Mixed, UsesClientLogin: s.login.IsPassthrough()},
		Log:     log,
		MayRead: mayRead,
		Search:  kafkalog.Search{ProducerID: slot.ProducerID, Epoch: slot.Epoch, BaseSequence: slot.First, Since: time.UnixMilli(kb.OldestTimestamp)},
	}
}

// noteSlot records what the log shows about the slot of a batch's verdict.
func (s *Step) noteSlot(ctx context.Context, kb *keyed.Batch, res *resolve.Result) error {
	k := s.cfg.Keys
	if res.Outcome == resolver.Unknown {
		return res.Err
	}
	if res.Outcome == resolver.Empty || (res.Untouched && s.store.IsExpired(kb)) { // records whose window has ended don't count
		k.NoteSlotMarks(kb, nil, step.UnknownOffset)
		return nil
	}
	s.noteFilled(topics.Partition{Topic: kb.Producer.Topic, Index: kb.Verdict.Claim.Slot.Partition}, res.Held)
	identity := kb.Identity
	identity.Partition = kb.Verdict.Claim.Slot.Partition // equal sequence numbers in two partitions are different records
	got, err := k.ReadStored(ctx, res.Held, kb.Rule, &identity, s.flush)
	if err != nil {
		return err
	}
	if got.Whole {
		k.NoteWholeSlot(kb, got.Records, res.Offset)
		return nil
	}
	h, _ := wire.PeekBatch(res.Held)
	k.NoteCompactedSlot(kb, got.Records, int(h.LastOffsetDelta)+1)
	isAnyMissing := k.NoteUnresolved(kb, s.view.RecordsOf(kb.Index))
	if isAnyMissing {
		s.report.noticeBatch(kb, storedAgainNotices[replay.AfterUnresolved])
	}
	return nil
}

// mayBeForgotten reports whether the brokers may have forgotten the producer id of a claim's slot. They remember it for
// a day, counted from the timestamps of its records. After that, they would fill the slot again. If Kafka has no
// idempotence, it also matters whether Oncegate still remembers the producer id.
func (s *Step) mayBeForgotten(kb *keyed.Batch, c *keys.Claim) bool {
	return time.Since(time.UnixMilli(min(c.At, kb.OldestTimestamp))) > 12*time.Hour || s.cfg.Dialer.SearchesByTime(c.Slot.ProducerID)
}

// writtenMarks returns the marks of the records that are written for a batch's verdict.
func writtenMarks(kb *keyed.Batch) []uint64 {
	marks := make([]uint64, len(kb.Verdict.Write))
	for rank, i := range kb.Verdict.Write {
		marks[rank] = kb.Records[i].Mark
	}
	return marks
}
