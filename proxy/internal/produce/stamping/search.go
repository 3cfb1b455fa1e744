package stamping

import (
	"context"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/resolver"
)

// If a retry has only some records of its first attempt, the log has to show what the slot holds. The connection waits
// meanwhile, and each MiB takes a round trip. So the search first looks where the batch most likely is.

// readAhead reads the log in the same round trip as a batch's writes into old slots, if a search may follow them.
func (s *Step) readAhead(r *retry) {
	v := r.fills[len(r.fills)-1].verdict // no write follows one that has only some of a slot's records
	isWhole := len(v.Claims)-countNew(v.Claims) == len(v.Copy.Records)
	near := s.cfg.Receipts.Near(v.Copy)
	if isWhole || near < 0 || s.ask.LacksRead(&s.view.Partitions[r.index]) {
		return
	}
	r.readAhead, _ = s.ask.ViewLog(r.index).ReadOnce(s.client.Ctx, near) // a search will report the error
}

// search reads from the log what the slot of copy c holds.
func (s *Step) search(r *retry, c *stamp.Copy) error {
	part := &s.view.Partitions[r.index]
	find := func(ctx context.Context, _ string, _ int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (int64, []byte, error) {
		found, err := s.find(ctx, r, c, kafkalog.Search{ProducerID: producerID, Epoch: epoch, BaseSequence: first, From: from, Since: since})
		return found.Offset, found.Batch, err
	}
	return s.cfg.Receipts.Search(s.client.Ctx, c, s.client.Topics.Name(part.Topic, part.TopicID), find, s.client.Log())
}

// find looks for the batch in the slot of copy c.
func (s *Step) find(ctx context.Context, r *retry, c *stamp.Copy, search kafkalog.Search) (found kafkalog.Found, err error) {
	log := s.ask.LogOf(r.index)
	search.Likely = time.UnixMilli(c.Oldest())
	if search.From >= 0 { // it is known only after a broker's response, so no write is in flight
		search.Reach = resolver.Written
		return log.Find(ctx, search)
	}
	found = search.In(r.readAhead)
	r.readAhead = nil
	if found.Batch != nil {
		return found, nil
	}
	near := search
	near.From, near.Reach = s.cfg.Receipts.Near(c), resolver.Written
	if near.From >= 0 {
		found, err = log.Find(ctx, near)
		if found.Batch != nil || err != nil {
			return found, err
		}
	}
	return log.Find(ctx, search) // by time, since the log may have been truncated
}
