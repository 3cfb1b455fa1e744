package keying

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/internal/meaning"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/attempts"
	"github.com/oncegate/oncegate/proxy/internal/produce/ownlogin"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/resolve"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/proxy/topics"
)

// look reserves a new slot for each of some batches, and finds out what is known of their keys.
func (s *Step) look(p *step.Request, all ...*keyed.Batch) (err error) {
	for _, kb := range all {
		st := &p.Stamps[kb.Index]
		st.Leave()
		if kb.Borrows {
			kb.Mine, err = s.ownSlot(kb)
		} else {
			kb.Mine, err = s.reserveSlot(kb, st)
		}
		if err != nil {
			return err
		}
		attemptsOn(s, kb.Index).Note(kb.Mine, attempts.Reserved)
	}
	k := s.cfg.Keys
	if k.Store == nil {
		k.Look(all)
		return nil
	}
	s.conn.Flush()
	forwarded, err := k.Claim(s.client.Ctx, all)
	s.claimFailed = err != nil
	s.cfg.Stats.KeysUnchecked.Add(uint64(forwarded))
	for _, kb := range all {
		if forwarded > 0 {
			s.noticeRule(&s.view.Partitions[kb.Index], keysUnchecked)
		}
		if kb.Claimed {
			p.Stamps[kb.Index].Keyed = kb
		}
	}
	return err
}

// fillSlot writes records into the slot in which their keys are pending, and finds out what the slot holds.
// Afterwards the batch must be submitted again. The slot may be in another partition than the client's
// batch. If the leader of that partition answers with an error, fillSlot returns that answer.
func (s *Step) fillSlot(kb *keyed.Batch, detour *ownlogin.Detour, deadline time.Time) (refusal *wire.PartitionAnswer, err error) {
	ctx, cancel := context.WithDeadline(s.client.Ctx, deadline)
	defer cancel()
	k, v := s.cfg.Keys, &kb.Verdict
	delete(s.recalls.states, kb) // the write may change it
	detour.Stale = false
	s.conn.Flush()
	closed, err := s.login.CloseUnused(ctx, kb)
	if closed || err != nil {
		return nil, err
	}
	job, err := s.fillJob(kb)
	if err != nil {
		return nil, err
	}
	res := resolve.Run(ctx, job)
	s.foundFull = counting{s}.wasFull(kb, &res)
	switch {
	case res.Outcome == resolver.Stored:
		s.noteFilled(topics.Partition{Topic: kb.Producer.Topic, Index: v.Claim.Slot.Partition}, job.Batch)
		if v.Sure {
			k.Acknowledged(kb, res.Offset)
		} else {
			k.Found(kb, writtenMarks(kb), res.Offset)
		}
	case res.Outcome == resolver.Refused, res.Why == resolver.Erred:
		a := wire.Refused(*res.Appended.Answer(), v.Write)
		return &a, nil
	case res.Outcome != resolver.Unknown, res.Why == resolver.Failure:
		return nil, s.noteSlot(ctx, kb, &res)
	case res.Untouched:
		return nil, detour.Take(ctx, &s.login, kb, res.Why)
	case res.Why == resolver.Unreadable && s.login.IsOwn(): // another batch has filled the slot
		detour.Abandon(&s.login, kb, res.Why)
	case res.Why == resolver.NotShown && !k.SearchedInVain(v.Claim):
		return nil, outcome.ErrNotFound
	default:
		s.client.Log().Warn("can't find out whether records are stored, so they may be stored twice; Oncegate's user needs READ on the topic",
			zap.String("topic", kb.Topic), zap.Int32("partition", v.Claim.Slot.Partition), zap.Error(res.Err))
		s.cfg.Stats.KeysUnchecked.Add(uint64(len(v.Write)))
		k.Found(kb, nil, step.UnknownOffset)
		kb.Blind = true
	}
	return nil, nil
}

// fillJob waits until the records of a batch's verdict may be written, and returns the job for that.
func (s *Step) fillJob(kb *keyed.Batch) (job resolve.Job, err error) {
	k, v := s.cfg.Keys, &kb.Verdict
	slot := v.Claim.Slot
	// These records may take another connection. They must not overtake the client's earlier batches.
	err = s.awaitKeyed(func(earlier *keyed.Batch) bool {
		return earlier.TopicID == kb.TopicID && earlier.Producer.Partition == slot.Partition
	})
	if err != nil {
		return job, err
	}
	job = s.jobFor(kb, slot, resolver.Fill)
	job.Batch, job.Coalesced, err = kb.Filling(k, s.view.RecordsOf(kb.Index))
	if err != nil {
		return job, err
	}
	wire.StampBatch(job.Batch, slot.ProducerID, slot.Epoch, slot.First)
	s.conn.Flush()

	earlier := attemptsOn(s, kb.Index)
	isCounted := k.Store != nil && earlier.Doubts(slot) // as a writer, and it stays one
	job.Sure = v.Sure
	job.Joins = !isCounted
	job.Old = k.IsExpired(kb) || s.isForgotten(kb, v.Claim)
	job.Emulated = s.cfg.Dialer.Emulates()
	job.Borrowed = v.Claim.Borrowed()
	job.Foreign = slot.Partition != kb.Mine.Partition
	job.Whole = job.Limited && !v.Sure && s.login.IsWhole(kb)
	job.Join = func(ctx context.Context) (bool, error) { return k.Join(ctx, kb) }
	job.Wrote = func(a logs.Appended, m meaning.Meaning, err error) {
		earlier.NoteWrite(slot, a, m, err)
		s.login.Answered(kb, m)
		switch {
		case m.Taken:
			k.Taken(kb)
		case m.Outcome == meaning.Refused && !isCounted:
			k.Refused(kb)
		}
	}
	return job, nil
}

// jobFor returns a job for a slot in kb's topic.
func (s *Step) jobFor(kb *keyed.Batch, slot keys.Slot, goal resolver.Goal) resolve.Job {
	log := s.ask.Log(kb.Topic, slot.Partition)
	if slot.Partition == kb.Producer.Partition {
		log = s.ask.LogOf(kb.Index)
	}
	return resolve.Job{
		Task:    resolver.Task{Goal: goal, From: slot.From, Slot: meaning.Mixed, Limited: s.login.IsOwn()},
		Log:     log,
		MayRead: log.MayRead,
		Search:  logs.Search{ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: slot.First, Since: time.UnixMilli(kb.Timestamp)},
	}
}

// noteSlot records what the log has shown of the slot of a batch's verdict.
func (s *Step) noteSlot(ctx context.Context, kb *keyed.Batch, res *resolve.Result) error {
	k := s.cfg.Keys
	if res.Outcome == resolver.Unknown {
		return res.Err
	}
	if res.Outcome == resolver.Empty || res.Untouched && k.IsExpired(kb) { // records behind their window don't count
		k.Found(kb, nil, step.UnknownOffset)
		return nil
	}
	s.noteFilled(topics.Partition{Topic: kb.Producer.Topic, Index: kb.Verdict.Claim.Slot.Partition}, res.Held)
	identity := kb.Identity
	identity.Partition = kb.Verdict.Claim.Slot.Partition // equal sequences of two partitions name different records
	got, err := k.ReadStored(ctx, res.Held, kb.Rule, &identity, s.flush)
	if err != nil {
		return err
	}
	offset := res.Offset
	if !got.Whole {
		offset = step.UnknownOffset
	}
	k.Holds(kb, got.Records, offset)
	return nil
}

// isForgotten reports whether the brokers may have forgotten the producer of a claim's slot.
// They remember it for a day, counted from the timestamps of its records. After that they would
// fill the slot again. If Kafka has no idempotence, Oncegate's own memory counts, too.
func (s *Step) isForgotten(kb *keyed.Batch, c *keys.Claim) bool {
	return time.Since(time.UnixMilli(min(c.At, kb.Timestamp))) > 12*time.Hour || s.cfg.Dialer.SearchesByTime(c.Slot.ProducerID)
}

// electedWithin is how long after a former leader's answer the next one is looked for.
const electedWithin = 500 * time.Millisecond

// followLeader writes a batch with acks=0 to its partition's new leader, exactly as it went to the former
// one. That one may have stored it. The stamp makes the second write safe also for records without a key,
// which a new attempt would store again. It returns the answer if that says that the slot is full.
func (s *Step) followLeader(ctx context.Context, kb *keyed.Batch, answered time.Time) *kmsg.ProduceResponseTopicPartition {
	res := resolve.Run(ctx, resolve.Job{
		Task:  resolver.Task{Goal: resolver.Write, Slot: meaning.Mixed, Repeat: resolver.UntilLeader, Resent: true},
		Log:   s.ask.Log(kb.Topic, kb.Producer.Partition),
		Batch: s.view.RecordsOf(kb.Index),
		Until: answered.Add(electedWithin),
		Wrote: func(a logs.Appended, m meaning.Meaning, err error) {
			attemptsOn(s, kb.Index).NoteWrite(kb.Mine, a, m, err)
		},
	})
	if res.Why != resolver.Full {
		return nil
	}
	return res.Appended.Answer()
}

// writtenMarks returns the marks of the records that are written for a batch's verdict.
func writtenMarks(kb *keyed.Batch) []uint64 {
	marks := make([]uint64, len(kb.Verdict.Write))
	for rank, i := range kb.Verdict.Write {
		marks[rank] = kb.Records[i].Mark
	}
	return marks
}
