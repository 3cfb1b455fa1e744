package keying

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/produceerr"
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
func (s *Step) lookUp(p *step.Request, all ...*keyed.Batch) (err error) {
	for _, kb := range all {
		st := &p.Stamps[kb.Index]
		st.ReleaseSlot()
		if kb.ReusesClientID {
			kb.NewSlot, err = s.clientSlot(kb)
		} else {
			kb.NewSlot, err = s.reserveSlot(kb, st)
		}
		if err != nil {
			return err
		}
		s.acks0.attemptsOn(kb.Index).note(kb.NewSlot, reserved)
	}
	unchecked, err := s.store.LookUp(s.client.Ctx, all, s.flush)
	s.claimFailed = err != nil
	s.cfg.Stats.KeysUnchecked.Add(uint64(unchecked))
	for _, kb := range all {
		if unchecked > 0 {
			s.report.noticeBatch(kb, storeWasDown)
		}
		if kb.Claimed {
			p.Stamps[kb.Index].Keyed = kb
		}
	}
	return err
}

// fillSlot writes records into the slot in which their ids are pending, and finds out what the slot holds.
// Afterwards the batch needs a new verdict. The slot may be in another partition than the client's batch. If the
// leader of that partition responds with an error, fillSlot returns that response.
func (s *Step) fillSlot(kb *keyed.Batch, detour *passthrough.Detour, deadline time.Time) (refusal *wire.PartitionResponse, err error) {
	ctx, cancel := context.WithDeadline(s.client.Ctx, deadline)
	defer cancel()
	k, v := s.cfg.Keys, &kb.Verdict
	s.producers.forget(kb) // the write may change it
	detour.Stale = false
	s.conn.Flush()
	closed, err := s.login.CloseUnused(ctx, kb)
	if closed || err != nil {
		return nil, err
	}
	// These records may take another connection. They must not overtake the client's earlier batches.
	err = s.awaitKeyed(func(earlier *keyed.Batch) bool {
		return earlier.TopicID == kb.TopicID && earlier.Producer.Partition == v.Claim.Slot.Partition
	})
	if err != nil {
		return nil, err
	}
	if !s.acks0.isAttempting() && s.hasLostLeadership(kb) {
		s.store.Withdraw(kb)
		notLeader := step.Failure(wire.NotLeaderOrFollower)
		return &notLeader, nil
	}
	job, err := s.fillJob(kb)
	if err != nil {
		return nil, err
	}
	res := resolve.Run(ctx, job)
	s.report.foundFull = s.report.slotWasFull(kb, &res)
	switch {
	case res.Outcome == resolver.Stored:
		s.noteFilled(topics.Partition{Topic: kb.Producer.Topic, Index: v.Claim.Slot.Partition}, job.Batch)
		if v.Sure {
			k.NoteAcknowledged(kb, res.Offset)
		} else {
			k.NoteSlotMarks(kb, writtenMarks(kb), res.Offset)
		}
	case res.Outcome == resolver.Refused, res.Why == resolver.Erred:
		a := wire.Refused(*res.Appended.Partition(), v.Write)
		return &a, nil
	case res.Outcome != resolver.Unknown, res.Why == resolver.Failure:
		return nil, s.noteSlot(ctx, kb, &res)
	case res.Untouched:
		return nil, detour.Take(ctx, &s.login, kb, res.Why)
	case res.Why == resolver.Unreadable && s.login.IsPassthrough(): // another batch has filled the slot
		detour.Abandon(&s.login, kb, res.Why)
	case res.Why == resolver.NotShown && !s.store.SearchedInVain(v.Claim):
		return nil, receipts.ErrNotFound
	default:
		s.client.Log().Warn("can't find out whether messages are stored, so they may be stored twice; Oncegate's user needs READ on the topic",
			zap.String("topic", kb.Topic), zap.Int32("partition", v.Claim.Slot.Partition), zap.Error(res.Err))
		s.cfg.Stats.KeysUnchecked.Add(uint64(len(v.Write)))
		k.NoteSlotMarks(kb, nil, step.UnknownOffset)
		kb.SlotUnreadable = true
	}
	return nil, nil
}

// hasLostLeadership reports whether the connection's broker says that it no longer leads a batch's partition.
// The batch must then go back to its client. Oncegate's own connections would follow the leader, and the batch
// would overtake the earlier ones that the broker has refused.
func (s *Step) hasLostLeadership(kb *keyed.Batch) bool {
	part := &s.view.Partitions[kb.Index]
	if s.ask.HasMoved(part) {
		return true
	}
	leader, known := s.cfg.Cluster.Leader(kb.Topic, part.Index)
	if !known || s.client.Endpoint.Node < 0 || leader == s.client.Endpoint.Node {
		return false
	}
	at := topics.Partition{Topic: kb.Producer.Topic, Index: part.Index}
	return s.ask.LogStarts([]topics.Partition{at})[at].ErrorCode == wire.NotLeaderOrFollower
}

// fillJob returns the job that writes the records of a batch's verdict.
func (s *Step) fillJob(kb *keyed.Batch) (job resolve.Job, err error) {
	k, v := s.cfg.Keys, &kb.Verdict
	slot := v.Claim.Slot
	job = s.jobFor(kb, slot, resolver.Fill)
	job.Batch, job.Coalesced, err = kb.BatchForSlot(k, s.view.RecordsOf(kb.Index))
	if err != nil {
		return job, err
	}
	wire.StampBatch(job.Batch, slot.ProducerID, slot.Epoch, slot.First)
	s.conn.Flush()

	earlier := s.acks0.attemptsOn(kb.Index)
	isCounted := s.store.IsShared() && earlier.mayHaveFilled(slot) // the store still counts the batch as a writer
	job.Sure = v.Sure
	job.Joins = !isCounted
	job.Old = s.store.IsExpired(kb) || s.isForgotten(kb, v.Claim)
	job.Emulated = s.cfg.Dialer.Emulates()
	job.ReusesClientID = v.Claim.Borrowed()
	job.Foreign = slot.Partition != kb.NewSlot.Partition
	job.Whole = job.Limited && !v.Sure && s.login.IsWhole(kb)
	job.Join = func(ctx context.Context) (bool, error) { return s.store.Join(ctx, kb) }
	job.Wrote = func(a kafkalog.Appended, m produceerr.Meaning, err error) {
		earlier.noteWrite(slot, a, m, err)
		s.login.Answered(kb, m)
		switch {
		case m.Taken:
			k.NoteSlotTaken(kb)
		case m.Outcome == produceerr.Refused && !isCounted:
			s.store.Refused(kb)
		}
	}
	return job, nil
}

// jobFor returns a resolver job for a slot in the batch's topic.
func (s *Step) jobFor(kb *keyed.Batch, slot keys.Slot, goal resolver.Goal) resolve.Job {
	log := s.ask.Log(kb.Topic, slot.Partition)
	if slot.Partition == kb.Producer.Partition {
		log = s.ask.LogOf(kb.Index)
	}
	return resolve.Job{
		Task:    resolver.Task{Goal: goal, From: slot.From, Slot: produceerr.Mixed, Limited: s.login.IsPassthrough()},
		Log:     log,
		MayRead: log.MayRead,
		Search:  kafkalog.Search{ProducerID: slot.ProducerID, Epoch: slot.Epoch, BaseSequence: slot.First, Since: time.UnixMilli(kb.OldestTimestamp)},
	}
}

// noteSlot records what the log shows about the slot of a batch's verdict.
func (s *Step) noteSlot(ctx context.Context, kb *keyed.Batch, res *resolve.Result) error {
	k := s.cfg.Keys
	if res.Outcome == resolver.Unknown {
		return res.Err
	}
	if res.Outcome == resolver.Empty || res.Untouched && s.store.IsExpired(kb) { // records whose window has ended don't count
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
	offset := res.Offset
	if !got.Whole {
		offset = step.UnknownOffset
	}
	k.NoteSlotRecords(kb, got.Records, offset)
	return nil
}

// isForgotten reports whether the brokers may have forgotten the producer id of a claim's slot. They remember it for
// a day, counted from the timestamps of its records. After that, they would fill the slot again. If Kafka has no
// idempotence, it also matters whether Oncegate still remembers the producer id.
func (s *Step) isForgotten(kb *keyed.Batch, c *keys.Claim) bool {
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
