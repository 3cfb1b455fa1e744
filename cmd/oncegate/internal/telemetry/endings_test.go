package telemetry

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
)

func TestANoticeLastsUntilTheNextAttempt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		refused kmsg.Key
		giveUp  time.Duration
		kind    *notice.Kind
		next    time.Duration // when the next attempt fails
	}{
		"the first wait": {kmsg.InitProducerID, time.Hour, notice.ProducerIDAwaited, time.Hour},
		"no producer id": {kmsg.InitProducerID, time.Second, notice.NoProducerID, 30 * time.Second},
		"no answer":      {kmsg.Produce, time.Second, notice.GaveUp, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, _ := newPageWithLog(t, func(cfg *proxy.Config) { cfg.GiveUp = c.giveUp })
			var isMended atomic.Bool
			r.broker.ControlKey(int16(c.refused), func(req kmsg.Request) (kmsg.Response, error, bool) {
				r.broker.KeepControl()
				if resp, ok := req.ResponseKind().(*kmsg.InitProducerIDResponse); ok {
					resp.ErrorCode = kerr.UnknownServerError.Code
					return resp, nil, !isMended.Load()
				}
				return nil, kerr.NetworkException, !isMended.Load() // it closes the connection
			})
			lasts := func() bool {
				later, failures := time.Now().Add(c.next), &r.proxy.Stats().Messages.Failures
				failures.Sweep(later, time.Minute)
				return slices.ContainsFunc(r.server.Warnings.signs(time.Now()), func(s sign) bool {
					return s.kind == c.kind && !s.hasEnded(&scene{now: later, failures: failures.All()})
				})
			}
			r.send(r.dial("mail"), batch(-1, 0, "a"))
			r.eventually("the notice lasts", lasts)
			r.await(notice.WritesFail, "mail")
			isMended.Store(true)
			r.produce(r.dial("mail"), batch(-1, 0, "a"))
			if lasts() {
				t.Error("the notice outlasts a success")
			}
		})
	}
}
