package keying

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/deadletter"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// With dead-letter=, a record with an id is acknowledged only if it is surely stored, or if a copy of it (a
// "letter") is in the dead-letter topic. It is surely stored only if its batch has claimed the id itself, and no
// rival has written into that slot (rivals.go). So a record that goes into another batch's slot needs a letter, too:
// the broker would acknowledge it even if the slot holds the other batch.
//
// The letters of a verdict are written before its records are written or acknowledged. So neither a broker nor a
// receipt can answer the retry of a batch whose letters are missing. The batches of a request wait together for
// their letters. The requests that arrive meanwhile are joined.

var lettersNotWritten = notices.Notice{
	What:   "a dead-letter topic could not be written, so batches with repeats got a retriable error",
	Remedy: "see the log for the reason, or run 'oncegate check kafka'",
}

var letterIsUnfit = notices.Notice{
	What:   "a repeat can't become a dead letter, so its batch gets a final error",
	Remedy: "give each header a name, and each message at most 4,096 headers",
}

// deadLetterOf returns the dead-letter topic of a batch's rule, or "" if it has none.
func deadLetterOf(kb *keyed.Batch) string {
	_, topic := records.CutDeadLetter(kb.Rule.Parts)
	return topic
}

// letterState remembers which records of one batch need no more letters, from turn to turn.
type letterState struct {
	safe     []bool // for each record: it is surely stored, or its letter is written; nil if none is
	ownsSlot bool   // the batch has claimed the slot of its last verdict itself
}

// writeLetters writes the letters for a verdict, and waits for them. If they fail, it withdraws the verdict.
func (s *Step) writeLetters(p *step.Request, kb *keyed.Batch, l *letterState) error {
	d, err := s.postLetters(p, kb, l)
	if d == nil {
		return err
	}
	until := time.Now().Add(s.lettersTimeout(p))
	s.ask.Tasks.Yield()
	err = s.awaitDelivery(kb, d, until)
	if err != nil {
		s.withdraw(kb)
	}
	unfit, isUnfit := errors.AsType[unfitLetter](err)
	// A client with acks=0 would not learn of the refusal, and Kafka alone would store a valid batch.
	if isUnfit && !(p.Acks0 && errors.Is(unfit.error, records.ErrTooLarge)) {
		return ask.Refusal(codeForUnreadable(unfit.error))
	}
	return err
}

// noteSurelyStored records which of a batch's records a turn has surely stored.
func (s *Step) noteSurelyStored(kb *keyed.Batch, l *letterState) {
	if !l.ownsSlot {
		return
	}
	stored := s.cfg.Keys.StoredRecords(kb)
	hasRival := s.store.Rivals(s.client.Ctx, []*keyed.Batch{kb}, true)[0]
	for _, i := range kb.Verdict.Write {
		if stored != nil && stored[i] && !hasRival(kb.Records[i].Key) {
			l.setSafe(kb, i)
		}
	}
}

func (l *letterState) setSafe(kb *keyed.Batch, i int) {
	if l.safe == nil {
		l.safe = make([]bool, len(kb.Records))
	}
	l.safe[i] = true
}

// noteSlotOwner records whether the slot of a new verdict belongs to the batch. If not, the batch becomes a rival.
// It must be called before anything is written into the slot.
func (s *Step) noteSlotOwner(kb *keyed.Batch, l *letterState) {
	c := kb.Verdict.Claim
	l.ownsSlot = c != nil && s.store.OwnsSlot(kb)
	if c != nil && !l.ownsSlot {
		s.store.AddRival(kb, func() bool {
			return s.hasInFlight(func(other *keyed.Batch) bool { return other.NewClaim == c })
		})
	}
}

// postLetters begins to write the letters for a verdict. It returns nil if there are none, or after an error.
func (s *Step) postLetters(p *step.Request, kb *keyed.Batch, l *letterState) (*deadletter.Delivery, error) {
	if deadLetterOf(kb) == "" {
		return nil, nil
	}
	s.noteSlotOwner(kb, l)
	due := l.due(kb)
	if len(due) == 0 {
		return nil, nil
	}
	if kb.Verdict.Claim != nil { // other batches may fill the slot from now on, so it must not be freed if this batch fails
		p.Stamps[kb.Index].Keyed = kb
	}
	if err := s.ask.MayWrite(kb.Index); err != nil { // the letters are written with Oncegate's rights
		s.withdraw(kb)
		return nil, err
	}
	for _, r := range due {
		l.setSafe(kb, r.Index)
	}
	s.conn.Flush()
	ctx, cancel := context.WithTimeout(s.client.Ctx, s.lettersTimeout(p))
	defer cancel()
	return s.cfg.DeadLetters.Post(ctx, deadLetterOf(kb), lettersOf(kb, s.view.RecordsOf(kb.Index), due)), nil
}

// due returns the records of a verdict that need a letter, in their order.
func (l *letterState) due(kb *keyed.Batch) (due []keys.Repeat) {
	v := &kb.Verdict
	for r := range v.Repeats() {
		due = append(due, r)
	}
	if v.Claim != nil && !l.ownsSlot {
		claimed := make(map[keys.Key]keys.Place)
		for _, r := range v.Claim.Records() {
			claimed[r.Key] = r.At(v.Claim.Slot.Partition, step.UnknownOffset)
		}
		for _, i := range v.Write {
			first := claimed[kb.Records[i].Key]
			due = append(due, keys.Repeat{Index: i, Original: first, Conflicts: kb.Records[i].Differs(first)})
		}
		slices.SortFunc(due, func(a, b keys.Repeat) int { return a.Index - b.Index })
	}
	return slices.DeleteFunc(due, func(r keys.Repeat) bool { return l.safe != nil && l.safe[r.Index] || kb.LacksID(r.Index) })
}

// lettersOf returns the letters for the records of raw that are listed in due.
func lettersOf(kb *keyed.Batch, raw []byte, due []keys.Repeat) deadletter.Letters {
	return func(first int, yield func(*deadletter.Letter) bool) error {
		decoded, err := records.Open(raw)
		if err != nil {
			return err
		}
		defer decoded.Release()
		l := deadletter.Letter{Topic: kb.Topic, Partition: kb.Producer.Partition, Rule: kb.Rule.Name().String()}
		for _, r := range due[first:] {
			if err := decoded.CheckHeaders(r.Index); err != nil {
				return unfitLetter{err}
			}
			decoded.Record(r.Index, &l.Record)
			l.FirstPartition, l.FirstOffset, l.Differs = r.Original.Partition, r.Original.Offset, r.Conflicts
			if !yield(&l) {
				break
			}
		}
		return nil
	}
}

// unfitLetter is the error for a record that can never become a letter. Such a record must not reach the
// dead-letter topic's producer: the broker would refuse other clients' letters with it.
type unfitLetter struct{ error }

// lettersTimeout returns how long a request may wait for its letters.
func (s *Step) lettersTimeout(p *step.Request) time.Duration {
	if p.Acks0 {
		return acks0Timeout
	}
	return s.cfg.GiveUp
}

// awaitDelivery waits until the letters are written, and gives a notice if that fails. Both goroutines of the
// connection may call it.
func (s *Step) awaitDelivery(kb *keyed.Batch, d *deadletter.Delivery, until time.Time) (err error) {
	ctx, cancel := context.WithDeadline(s.client.Ctx, until)
	defer cancel()
	select {
	case <-d.Done:
	case <-ctx.Done():
	}
	select {
	case <-d.Done:
		err = d.Err
	default:
		err = ctx.Err()
	}
	if err == nil || s.client.Ctx.Err() != nil {
		return err
	}
	if _, isUnfit := errors.AsType[unfitLetter](err); isUnfit {
		s.report.noticeBatch(kb, letterIsUnfit)
		return err
	}
	n := lettersNotWritten
	n.Topic, n.Detail = kb.Topic, deadLetterOf(kb)
	s.client.Notice(n)
	return fmt.Errorf("the dead letters are not written: %v", err) // not wrapped: the error code is about another topic
}

// withdraw cancels a verdict for which nothing was written.
func (s *Step) withdraw(kb *keyed.Batch) {
	s.store.Withdraw(kb)
	kb.Verdict = keys.Verdict{} // otherwise an attempt with acks=0 would treat the repeats as done
}
