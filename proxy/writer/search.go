package writer

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// A broker that has restarted remembers only a producer's last batch, and refuses the others. Only the log shows
// then whether they are stored. The same holds for each batch in doubt that has a mark.

// wanted is a batch to search for.
type wanted struct {
	core.Batch
	search kafkalog.Search
	// needsReplicas is set for a mark whose client has asked for acks=all. lacksReplicas is set if too few are in sync for that.
	needsReplicas, lacksReplicas bool
}

// response returns the response for the batch, if found decides on it.
func (b *wanted) response(found kafkalog.Found) (r response, ok bool) {
	h, _ := wire.PeekBatch(found.Batch)
	if b.lacksReplicas {
		return refusal(wire.NotEnoughReplicasAfterAppend), true
	}
	if found.Batch != nil && (b.Origin == core.Claimed || b.Origin == core.Refill) {
		r = b.responseForSlot(&h, found.Before)
		r.AtLeader = found.IsUncommitted
		return r, true
	}
	if found.Batch == nil || h.LastOffsetDelta+1 < found.Before+b.Records {
		return r, false
	}
	r.Offset, r.AtLeader = found.Offset+int64(found.Before), found.IsUncommitted
	r.Rest = step.BareSuccess()
	if h.LogAppendTime() {
		r.Rest.LogAppendTime = h.MaxTimestamp
	}
	return r, true
}

// responseForSlot returns what Kafka answers if it remembers that a batch fills the slot. That batch may have other records.
// The part's owner knows what each response proves. before is how many of its records come before the slot.
func (b *wanted) responseForSlot(filling *wire.BatchHeader, before int32) response {
	if before > 0 || filling.LastOffsetDelta+1 != b.Records {
		return refusal(wire.OutOfOrderSequenceNumber)
	}
	r := response{Offset: filling.BaseOffset, Rest: step.BareSuccess()}
	r.Rest.LogAppendTime = filling.MaxTimestamp // it shows the filter that the slot was full
	return r
}

func refusal(code int16) response {
	return response{Code: code, Offset: step.UnknownOffset, Rest: step.Failure(code)}
}

// search looks for a writer's unsettled batches, in the background.
func (s *Set) search(w *Writer, l *link) {
	if w.isSearching {
		return
	}
	w.isSearching, w.searchedAt, w.sentOn = true, s.cfg.Clock.Now(), l
	isBeforeResend, pause := w.core.IsSearchBeforeResend(), s.searchPause(w, l, w.searchedAt)
	var all []wanted
	for _, b := range w.core.Unsettled() {
		at := slices.IndexFunc(w.core.Parts(), func(p core.Part[*Part]) bool { return p.Stamp == b.Stamp })
		p := w.core.Parts()[at].Part
		made := time.UnixMilli(min(records.SearchTime(p.Batch), time.Now().UnixMilli()))
		if p.Origin == core.Refill || p.Origin == core.Inherited {
			made = time.UnixMilli(min(p.FirstTimestamp, made.UnixMilli()))
		}
		from := max(p.Near, w.core.SearchFrom())
		if isBeforeResend && b.Origin == core.Fresh { // a copy that lies before an older batch does not count
			from = w.lastOffset
		}
		needsReplicas := b.Stamp.IsMark() && p.Acks == -1 && !p.AcksRaised && !p.MayLower
		leaderSuffices := b.Stamp.IsMark() && (p.MayLower || p.Acks == 1) // its client may get what acks=1 promises
		all = append(all, wanted{Batch: b, needsReplicas: needsReplicas, search: kafkalog.Search{
			ProducerID: b.Stamp.ProducerID, Epoch: b.Stamp.Epoch, BaseSequence: b.Stamp.First, Before: p.Before,
			From: from, Since: made.Add(-s.cfg.GiveUp), Likely: made, Reach: resolver.Written, AtLeader: leaderSuffices,
		}})
	}
	s.background(func() {
		if pause > 0 {
			select {
			case <-time.After(pause):
			case <-s.ctx.Done():
			}
		}
		conn := kafkalog.ClientConn{Ask: l.roundTrip, Refusal: &s.cfg.EndRefusal}
		found, err := find(s.ctx, conn.Reader(w.Name, w.Index), all, isBeforeResend)
		s.change(func() {
			w.isSearching = false
			if w.core.IsSearchBeforeResend() == isBeforeResend {
				s.searched(w, all, found, err)
			}
			s.setReady(w)
		})
	})
}

// find searches for the first batch. The others mostly follow it, so one more read finds them.
func find(ctx context.Context, log *kafkalog.Reader, all []wanted, isBeforeResend bool) (found []kafkalog.Found, err error) {
	found = make([]kafkalog.Found, len(all))
	switch {
	case all[0].Stamp.IsMark():
		found[0], err = all[0].settleMark(ctx, log)
	case isBeforeResend:
		found[0], err = findBriefly(ctx, log, all[0].search)
	default:
		found[0], err = log.Find(ctx, all[0].search)
	}
	if err != nil || found[0].Batch == nil || len(all) == 1 {
		return found, err
	}
	following, _ := log.ReadOnce(ctx, found[0].Offset) // what is missing here is sent again
	for i := 1; i < len(all); i++ {
		found[i] = all[i].search.In(following)
	}
	return found, nil
}

// searched passes the result of a search to the core.
func (s *Set) searched(w *Writer, all []wanted, found []kafkalog.Found, err error) {
	if w.core.Need() != core.Search {
		return
	}
	switch {
	case err == nil:
		w.brokenSearches = 0
		for i, b := range slices.Backward(all) {
			if r, ok := b.response(found[i]); ok {
				w.core.Found(b.Stamp, r)
			} else if i == 0 {
				w.core.NotFound(b.Stamp, core.Absent)
			}
		}
	case hasMoved(err):
		s.seek(w, step.Failure(wire.NotLeaderOrFollower), false, s.cfg.Clock.Now())
	case kafkalog.IsFinal(err), errors.Is(err, kafkalog.ErrTooMuch), w.givesUpSearch(err):
		s.client.Log().Debug("can't search the log", zap.Error(err))
		if errors.Is(err, sarama.ErrTopicAuthorizationFailed) && !s.client.SASLPassthrough.Load() { // marks are of no use now
			s.client.Topics.NoteReadable(w.Topic, false)
		}
		s.client.NoticeOnce(notices.Notice{Kind: notice.SearchFailed, Topic: w.Name})
		w.core.NotFound(all[0].Stamp, core.Unreadable)
	default:
		s.client.Log().Debug("can't search the log now", zap.Error(err))
		if !errors.Is(err, kafkalog.ErrNotCommitted) {
			w.brokenSearches++
		}
		s.seek(w, lost, errors.Is(err, errLinkEnded), s.cfg.Clock.Now())
	}
	s.collect(w)
}

var errLinkEnded = errors.New("the connection to the leader has ended")

// roundTrip sends a request, and waits for the response. It refuses a request that the broker does not know, since that
// would close the connection. The lock is not held.
func (l *link) roundTrip(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	offered := l.offered()
	if offered != nil && req.Key() == int16(kmsg.ApiVersions) {
		return &kmsg.ApiVersionsResponse{ApiKeys: offered}, nil
	}
	req, err := offered.Fit(req)
	if err != nil {
		return nil, err
	}
	replies := make(chan kmsg.Response, 1)
	l.set.change(func() { l.ask(req, func(resp kmsg.Response) { replies <- resp }) })
	select {
	case resp := <-replies:
		if resp == nil {
			return nil, errLinkEnded
		}
		return resp, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
