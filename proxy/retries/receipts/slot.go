package receipts

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/writer/resolve"
	"github.com/oncegate/oncegate/upstream"
)

// Filled passes the broker's response to the write of a Fill verdict to the core. atLeader is set if the write had acks=1. If
// it returns an error code, the client must get that code.
func (r *Table) Filled(v stamp.Verdict, resp produceerr.Response, atLeader bool) (stored bool, code int16) {
	r.change(func(t *stamp.Table) {
		// The task is created after the write, since others may have written into the slot meanwhile.
		task := resolver.New(resolver.Task{Goal: resolver.Write, SuccessIsProof: true, Slot: slotHistory(v.Copy, true)})
		task.Answered(resp)
		res := task.Result()
		state := stamp.Unknown // even after a refusal, an earlier write may have filled the slot
		switch {
		case res.Outcome == resolver.Stored:
			state, stored = stamp.Stored, true
		case res.Outcome == resolver.Empty:
			t.Close(v.Copy)
		case res.Why == resolver.Full:
			state = stamp.Taken
			limitSearches(v.Copy, res.Answer)
			if _, isChained := r.locations[v.Copy]; isChained { // the error may be about a gap before the slot
				v.Copy.Searches = MaxSearches
			}
		default:
			code = resp.Code
		}
		t.Filled(v, state, res.Offset)
		if atLeader {
			t.OnlyAtLeader(v.Copy)
		}
	})
	return stored, code
}

// NotFilled records that the write of a Fill verdict has got no response.
func (r *Table) NotFilled(v stamp.Verdict) {
	r.change(func(t *stamp.Table) { t.Filled(v, stamp.Unknown, unknownOffset) })
}

// Searcher looks for a batch in the log.
type Searcher func(context.Context, kafkalog.Search) (kafkalog.Found, error)

// finderLog is a log that can only be searched.
type finderLog struct {
	resolve.Log
	find  Searcher
	found *kafkalog.Found // the last result
}

func (l finderLog) Find(ctx context.Context, s kafkalog.Search) (_ kafkalog.Found, err error) {
	*l.found, err = l.find(ctx, s)
	return *l.found, err
}

// ErrNotFound means that a broker has refused a slot as taken, but the log shows nothing in it.
var ErrNotFound = errors.New("the log does not show what fills a slot")

// Search reads from the log what a copy's slot holds. If no broker responds, it returns an error, and the
// client has to send its batch again. If the log can't be read at all, the copy is closed, so its retry counts
// as new. If the slot is empty for now, Search may return an attempt for it; see stamp.Table.TakeAttempt.
func (r *Table) Search(ctx context.Context, c *stamp.Copy, retry []stamp.Record, topic string, find Searcher, log *zap.Logger) (attempt []byte, err error) {
	r.mu.Lock()
	task := resolver.Task{Goal: resolver.ReadStored, From: c.Offset}
	if c.State == stamp.Taken {
		task.Goal = resolver.ReadTaken
	}
	before, isClaimed := r.locations[c].Before, r.locations[c].IsClaimed
	r.mu.Unlock()
	var found kafkalog.Found
	res := resolve.Run(ctx, resolve.Job{
		Task:   task,
		Log:    finderLog{find: find, found: &found},
		Search: kafkalog.Search{ProducerID: c.Slot.ProducerID, Epoch: c.Slot.Epoch, BaseSequence: c.Slot.First, Before: before, Since: time.UnixMilli(c.Oldest()).Add(-r.cfg.GiveUp)},
	})
	var held []stamp.Record
	switch {
	case res.Outcome == resolver.Holds:
		held, _ = records.StoredDigests(res.Held, r.seed) // nil if it can't be read
	case res.Outcome == resolver.Empty:
	case res.Why == resolver.NotShown:
		// Only here is it known that the user may read. Otherwise nobody would see that the attempt is stored.
		r.change(func(t *stamp.Table) { attempt = t.TakeAttempt(c, retry) })
		if attempt != nil && isClaimed != nil && isClaimed(ctx) { // otherwise another Oncegate may have stored its ids elsewhere
			return attempt, nil
		}
		giveUp := r.countFailedSearch(c)
		if !giveUp {
			return nil, ErrNotFound
		}
	case ctx.Err() != nil, upstream.IsTemporary(res.Err):
		return nil, res.Err
	default:
		if res.Why != resolver.Unreadable {
			giveUp := r.countFailedSearch(c)
			if !giveUp {
				return nil, res.Err
			}
		}
		r.timesForgotten.Add(1)
		r.Watch.Unreadable(c)
		notice.ReceiptUnreadable.Log(log,
			zap.String("topic", topic), zap.Int32("partition", c.Place.Partition), zap.Error(res.Err))
	}
	r.change(func(t *stamp.Table) { r.find(t, c, held, found) })
	return nil, nil
}

// MaxSearches is how often the log is searched for a copy before Oncegate gives up. A search does not count if it meets no
// leader, or a follower that lags, since that passes by itself.
const MaxSearches = 50

// countFailedSearch counts a failed search, and reports whether Oncegate should give up.
func (r *Table) countFailedSearch(c *stamp.Copy) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.Searches++
	return c.Searches >= MaxSearches
}
