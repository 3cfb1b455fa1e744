package stamping

import (
	"context"
	"errors"
	"time"

	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/proxy/step"
)

// If a retry has only some records of its first attempt, the log has to show what the slot holds. The connection waits
// meanwhile, and each MiB takes a round trip. So the search first looks where the batch most likely is.

// search reads from the log what the slot of copy c holds, or fills it with its first attempt. Then the batch has to be
// submitted again, unless it has got an error.
func (s *Step) search(p *step.Request, r *retry, c *stamp.Copy) error {
	if s.isNewWhileFollowersLag(p, r) {
		s.cfg.Receipts.Deleted(c)
		return nil
	}
	part, leaderSuffices := &s.view.Partitions[r.index], s.leaderSuffices(p, r.index, c)
	find := func(ctx context.Context, search kafkalog.Search) (kafkalog.Found, error) {
		search.AtLeader = leaderSuffices
		return s.find(ctx, r, c, search)
	}
	attempt, err := s.cfg.Receipts.Search(s.client.Ctx, c, r.digests, s.client.Topics.Name(part.Topic, part.TopicID), find, s.client.Log())
	if attempt != nil {
		return s.resend(p, r, c, attempt)
	}
	// The broker shows nothing above the high watermark. In the end, a duplicate is better than a loss.
	if leaderSuffices && errors.Is(err, kafkalog.ErrNotCommitted) && ageOf(c) > s.cfg.GiveUp {
		s.cfg.Receipts.Deleted(c)
		return nil
	}
	return err
}

// isLost reports whether a chain is one batch that a former leader has appended, and that the log of batch i lacks. The log
// is read once here, since each part's retry would otherwise search for itself.
//
// It needs READ, and an offset at which to begin. It does not look if the request has several partitions, since each would
// take its own round trips. Without a look, the chain is finished first.
func (s *Step) isLost(c chain, i int) bool {
	part, first := &s.view.Partitions[i], c.parts[0]
	if !c.isOneBatchAtRest() || first.location.Near < 0 || len(s.view.Partitions) > 1 || s.ask.LacksRead(part) {
		return false
	}
	slot := first.copy.Slot
	found, err := s.ask.LogOf(part).Find(s.client.Ctx, kafkalog.Search{
		ProducerID: slot.ProducerID, Epoch: slot.Epoch, BaseSequence: slot.First, Before: first.location.Before,
		From: first.location.Near, Reach: resolver.Written,
	})
	return err == nil && found.Batch == nil
}

// find looks for the batch in the slot of copy c. It begins at the last offset that was acknowledged before the batch. If
// there is no recent one, it begins at a time before the records' timestamps, with some slack, since clocks may differ.
//
// It uses the client's connection, so that the read comes after the client's earlier batches. If the leader has moved, the
// client gets that error.
func (s *Step) find(ctx context.Context, r *retry, c *stamp.Copy, search kafkalog.Search) (found kafkalog.Found, err error) {
	log := s.ask.LogOf(&s.view.Partitions[r.index])
	search.Likely = time.UnixMilli(c.Oldest())
	if search.From >= 0 { // it is known only after a broker's response, so no write is in flight
		search.Reach = resolver.Written
		return log.Find(ctx, search)
	}
	near := search
	near.From, near.Reach = s.cfg.Receipts.LocationOf(c).Near, resolver.Written
	if near.From >= 0 {
		found, err = log.Find(ctx, near)
		if found.Batch != nil || err != nil {
			return found, err
		}
	}
	return log.Find(ctx, search) // by time, since the log may have been truncated
}
