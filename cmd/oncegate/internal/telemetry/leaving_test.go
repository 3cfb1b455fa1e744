package telemetry

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
)

func TestWritesFailWhileAClientKeepsLeaving(t *testing.T) {
	t.Parallel()
	r := newPage(t)
	r.await(notice.Protected)
	failures, now := &r.proxy.Stats().Messages.Failures, time.Now()
	for _, at := range []time.Time{now.Add(-30 * time.Second), now} {
		failures.Leave(counts.Target{Client: "shop", Host: "loopback", Topic: topic}, counts.Failure{Last: at, Attempt: 20 * time.Second})
	}
	r.await(notice.WritesFail, notice.ClientGivesUp.Text, "shop", topic)
	r.produce(r.dial("shop"), payments(0, 0))
	r.await(notice.Protected)
}

func TestALeavingClientRevivesNoEarlierError(t *testing.T) {
	t.Parallel()
	now := time.Now()
	earlier := &sign{Topic: topic, last: now.Add(-time.Hour)}
	for _, hasLeft := range []bool{false, true} {
		v := &scene{now: now, failures: map[counts.Target]counts.Failure{{Topic: topic}: {Since: now, Attempt: time.Second, Left: hasLeft}}}
		v.index()
		if errorIsOver, outageIsOver := writesSucceed(v, earlier), kafkaAnswers(v, earlier); errorIsOver != hasLeft || outageIsOver != hasLeft {
			t.Errorf("the client has left: %v; the notice of an error is over: %v; that of an outage: %v", hasLeft, errorIsOver, outageIsOver)
		}
	}
}
