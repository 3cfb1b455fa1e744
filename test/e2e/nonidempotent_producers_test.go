package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/java"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

func init() { libraries["payments"] = producePayments }

// producePayments runs Java's VulnerablePaymentProducer, which has idempotence off.
func producePayments(ctx context.Context, w workload) error {
	w.allJava()
	program := java.Program{Name: "payments", Args: map[string]string{
		"bootstrap.servers": strings.Join(w.bootstrap, ","), "topic": w.topic, "client": w.client, "count": fmt.Sprint(w.count), "equal": fmt.Sprint(equalEvery),
		// The example has three retries. That is too few if the network loses every eighth
		// answer.
		"retries": "1000", "retry.backoff.ms": "20", "reconnect.backoff.ms": "10",
	}}
	if w.responseTimeout > 0 {
		program.Args["request.timeout.ms"] = fmt.Sprint(w.responseTimeout.Milliseconds())
		// With more requests in flight, it may write newer values of a key before it retries
		// an older one. Oncegate then stores the retry again, so that it is the last value in
		// the log, too.
		program.Args["max.in.flight.requests.per.connection"] = "1"
	}
	return program.Run(ctx, func(e java.Event) { answerJava(w.answers, e) })
}

// plainly runs the scenario through Oncegate with idempotence off. Each record must be stored
// once, at the acknowledged offset.
func (s scenario) plainly(t *testing.T, name string) {
	t.Helper()
	s.untilHit(t, name, func(t *testing.T, r *run) { r.plainly(t) })
}

func (r *run) plainly(t *testing.T) {
	t.Helper()
	s := r.scenario
	r.near, r.far = kafka.Plan(t, s.near), kafka.Plan(t, s.far)
	var arrived kafka.Successes
	r.near.Received = arrived.Add
	upstream := s.cluster.Bootstrap()
	if s.far != "" {
		upstream = s.cluster.FaultyBootstrap()
		s.cluster.Break(t, r.far)
	}
	r.gate = startOncegate(t, upstream, kafka.FaultyHost, s.env...)
	for port := r.gate.Port; port <= r.gate.Port+gate.BrokerPorts; port++ {
		r.proxies = append(r.proxies, kafka.Break(t, port, r.near))
	}
	r.bootstrap = []string{fmt.Sprintf("%s:%d", kafka.FaultyHost, r.gate.Port)}
	report := r.run(t, false)
	t.Logf("near faults %v: %s; far faults %v: %s; %d records of retries left out, %d requests sent again by Oncegate",
		r.near, r.near.Counts(), r.far, r.far.Counts(), r.gate.Metric(t, "oncegate_records_left_out_total"), r.gate.resent(t))
	// The order is not checked: without idempotence, a client with several requests in flight
	// changes it itself when it retries, with or without Oncegate.
	// A client may give up just when its success has arrived. Then its retry is stored again.
	unread := arrived.Unread(report.Acked)
	t.Logf("%d records are stored twice, and %d successes were never read", report.TooMany(), unread)
	tooMany := max(0, report.TooMany()-max(0, unread))
	if report.Missing()+tooMany+report.WrongOffset > 0 || report.Acked != int64(s.records) || report.Failed > 0 {
		t.Errorf("not every record is stored once:\n%v", report)
	}
}

// shortTimeout is how long clients wait for answers that come too late.
const shortTimeout = 250 * time.Millisecond

// The producer sends no producer id. Acknowledgements are lost between the brokers and
// Oncegate, or the client closes the connection before Oncegate has answered. Each record must be
// stored once. An answer that has reached the client's machine counts as delivered, so none is
// lost there. test/clients does the same with the other libraries.
func TestPlainProducers(t *testing.T) {
	t.Parallel()
	s := scenario{cluster: newest.Get(t), clients: []string{"payments"}, records: 900}
	control, near, far := s, s, s
	control.responseTimeout, near.responseTimeout = shortTimeout, shortTimeout

	control.near = fmt.Sprintf("%s delay=%v delay-ack=0.02", lostAcks, 2*shortTimeout)
	control.control(t)

	near.near = "seed=1 limit=40 cut-after=0.12 cut-before=0.04"
	near.far = fmt.Sprintf("seed=2 limit=10 delay=%v delay-ack=0.03", 2*shortTimeout)
	near.plainly(t, "client hop")

	far.far = lostAcks
	far.plainly(t, "upstream hop")
}
