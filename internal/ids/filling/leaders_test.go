package filling

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/leaders"
	"github.com/oncegate/oncegate/internal/report/notice"
)

func (f *fleet) LookUp(ctx context.Context, q leaders.Question) (leaders.Topic, error) {
	if learn := f.onWitness.Load(); learn != nil && q.NeedsWitness {
		(*learn)()
	}
	raw, err := f.RoundTrip(ctx, nil, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &q.Topic}}})
	resp := raw.(*kmsg.MetadataResponse)
	answer := leaders.Answer{Topic: kafkalog.LeadersIn(&resp.Topics[0]), Brokers: kafkalog.BrokersIn(resp)}
	return new(leaders.Known).Decide(q, []leaders.Answer{answer}), err
}

// The topics queue for much longer than maxQueueSilence.
func TestASlowLeaderCausesNoSecondRound(t *testing.T) {
	for _, delay := range []time.Duration{0, 900 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(40, 1, 0)
			var rounds atomic.Int32
			f.edit = func(resp kmsg.Response, isOfLeader bool) {
				m, isMetadata := resp.(*kmsg.MetadataResponse)
				switch {
				case isOfLeader:
					time.Sleep(delay)
				case isMetadata && len(m.Topics) == 1 && !f.topics[*m.Topics[0].Topic].isRead():
					rounds.Add(1)
				}
			}
			f.startPod(t)
			time.Sleep(2 * time.Minute)
			if unread := len(f.unread()); unread > 0 || rounds.Load() != 40 {
				t.Errorf("with answers after %v, %d topics are unread after %d rounds", delay, unread, rounds.Load())
			}
		})
	}
}

// electUnseen lets another broker lead, with a log of this length. Only a witness tells that.
func (f *fleet) electUnseen(end int64) {
	f.onWitness.Store(new(func() {
		f.leader.Store(1)
		f.topics[only].end.Store(end)
	}))
}

// Another pod has moved the bookmark beyond the end of the former leader's log. In the control, that broker still leads.
func TestAFormerLeadersLogHasNotGoneBack(t *testing.T) {
	for _, isReplaced := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(1, 5, time.Minute)
			bookmark := &f.topics[only].bookmark
			bookmark.Store(5)
			pod := f.startPod(t)
			write(pod, only)
			if isReplaced {
				f.electUnseen(10)
			}
			bookmark.Store(10)
			time.Sleep(40 * time.Second)
			if stays := bookmark.Load() == 10; stays != isReplaced {
				t.Errorf("replaced: %t; the bookmark is at %d", isReplaced, bookmark.Load())
			}
			time.Sleep(10 * time.Minute)
			expectDoubt(t, "at the end", notice.LogIsShorter, !isReplaced, pod)
		})
	}
}

func TestFillingDoesNotStayAtAFormerLeader(t *testing.T) {
	for name, next := range map[string]func(*fleet){
		"the store loses ids": func(f *fleet) { f.epoch.Add(1) },
		"nothing happens":     func(*fleet) { time.Sleep(policyAge + 2*idlePause) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(1, 5, 0)
			pod := f.startPod(t)
			write(pod, only)
			f.electUnseen(10)
			next(f)
			write(pod, only)
			if got := f.topics[only].bookmark.Load(); got != 10 {
				t.Errorf("%s: a write goes on with the bookmark at %d", name, got)
			}
		})
	}
}
