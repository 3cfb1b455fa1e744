package filling

import (
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// This file says what a round that has failed means for the writes, and for the status page.

// isLasting reports whether an error stays until somebody acts. It concerns all partitions. That clients don't retry an error
// proves nothing: Kafka answers UNKNOWN_SERVER_ERROR if one read from remote storage fails.
func isLasting(err error) bool {
	return errors.Is(err, ErrNoRoom) || isDenied(err)
}

// mayPass reports whether the next round may succeed although nobody acts. A refusal may come from a service that lacks a feature,
// and writes must not wait for that for ever.
func mayPass(err error) bool {
	_, isLacking := errors.AsType[*versions.Lack](err)
	return !isLasting(err) && !isLacking && !kafkalog.IsFinal(err) && !errors.Is(err, ErrRefused)
}

func isDenied(err error) bool {
	return errors.Is(err, sarama.ErrTopicAuthorizationFailed) || errors.Is(err, sarama.ErrClusterAuthorizationFailed)
}

// fail is endRound for a round that has failed.
func (t *topic) fail(r *round, err error) time.Duration {
	t.failures++
	if t.misses++; err != errGone {
		t.misses = 0
	}
	// A policy may be unknown because of any error that is not retriable.
	if t.failures < quickTries && (!isLasting(err) || err == errNoPolicy) {
		return quickPause
	}
	var isWritten bool
	t.update(func() {
		t.isDenied, t.isParked, isWritten = isDenied(err), err == errNoRoomYet, t.isWritten
		if t.isParked && !isWritten {
			t.gap.Park(r.epoch)
		} else if !t.isParked {
			t.gap.Fail(r.epoch, mayPass(err), slices.ContainsFunc(t.left, func(n int64) bool { return n > 0 }))
		}
	})
	if err == errNoRoomYet && isWritten {
		return 0
	}
	switch {
	case t.misses > quickTries+1: // a broker that has just started says the same, so others were asked, too
		t.update(func() { t.filler.remove(t) })
	case err == errGone:
	case errors.Is(err, ErrNoRoom) && !t.filler.isShared():
		t.show(notice.NoMemoryForIDs, nil)
	case errors.Is(err, ErrNoRoom):
		t.show(notice.NoRoomForIDs, nil)
	case isLasting(err):
		t.show(notice.ReadingRefused, err)
	case r.closesGap || t.failures >= quietTries:
		t.show(notice.RebuildDelayed, err)
	}
	if t.shown != nil { // that notice has the reason
		t.update(func() { t.behindSince = 0 })
	}
	if isLasting(err) {
		return longPause
	}
	return retryPause
}

// show replaces the notice that says why the topic is not filled. kind may be nil.
func (t *topic) show(kind *notice.Kind, err error) {
	if kind == t.shown {
		return
	}
	log := t.filler.log.With(zap.String("topic", t.Name))
	if t.shown != nil {
		log.Info("the last warning about reading a topic's ids no longer holds", t.shown.Ended())
	}
	if kind != nil {
		kind.Log(log, zap.Error(err))
	}
	t.shown = kind
}
