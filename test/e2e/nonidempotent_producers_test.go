package e2e

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	kafkago "github.com/segmentio/kafka-go"

	"github.com/oncegate/oncegate/internal/audit/referee"
	foreign "github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/gate"
	"github.com/oncegate/oncegate/test/java"
	"github.com/oncegate/oncegate/test/kafka"
	"github.com/oncegate/oncegate/test/tier"
)

func init() {
	libraries["payments"] = producePayments
	libraries["kafka-go"] = produceKafkaGo
	libraries["librdkafka"] = produceForeign(foreign.Librdkafka)
	libraries["kafkajs"] = produceForeign(foreign.KafkaJS)
}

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

// produceKafkaGo uses segmentio/kafka-go, which has no idempotence. Each message has its own
// time, so that it is the same in every attempt.
func produceKafkaGo(ctx context.Context, w workload) error {
	var writers sync.WaitGroup
	errs := make(chan error, partitions)
	for p := range partitions {
		writers.Go(func() {
			writer := &kafkago.Writer{
				Addr: kafkago.TCP(w.bootstrap...), Topic: w.topic, RequiredAcks: kafkago.RequireAll,
				Balancer:  kafkago.BalancerFunc(func(kafkago.Message, ...int) int { return int(p) }),
				BatchSize: 5, BatchTimeout: 2 * time.Millisecond, MaxAttempts: 1000, WriteBackoffMin: 10 * time.Millisecond, WriteBackoffMax: 50 * time.Millisecond,
				ReadTimeout: w.responseTimeout, // 0: 10 s
				Transport:   &kafkago.Transport{ClientID: fmt.Sprintf("%s-%d", w.client, p)},
			}
			defer writer.Close()
			for from := int(p); from < w.count; from += 5 * partitions {
				var batch []kafkago.Message
				var records []referee.Record
				for i := from; i < min(from+5*partitions, w.count); i += partitions {
					r, value := w.next(i)
					records = append(records, r)
					batch = append(batch, kafkago.Message{Value: value, Time: time.Now().Truncate(time.Second)})
				}
				err := writer.WriteMessages(ctx, batch...)
				for i, r := range records {
					offset := int64(-1)
					if err == nil && batch[i].Offset > 0 {
						offset = batch[i].Offset
					}
					w.answers.answer(r, int32(p), offset, err)
				}
				if err != nil && ctx.Err() != nil {
					errs <- err
					return
				}
			}
		})
	}
	writers.Wait()
	close(errs)
	return <-errs
}

func produceForeign(l foreign.Library) func(context.Context, workload) error {
	return func(ctx context.Context, w workload) error {
		for i := range w.count {
			if r := (referee.Record{Client: w.client, Seq: int64(i)}); foreign.IsEqual(r.Seq) {
				w.answers.SentEqual(r, "", foreign.EqualValue(w.client))
			} else {
				w.answers.Sent(r)
			}
		}
		job := foreign.Job{Bootstrap: w.bootstrap, Topic: w.topic, Client: w.client}
		return l.Produce(ctx, job, w.count, partitions, 50*time.Millisecond, func(a foreign.Answer) {
			if l.Name == foreign.Librdkafka.Name && a.Offset < 4 {
				// An unknown offset is −1, to which librdkafka adds the record's index in
				// its batch.
				a.Offset = -1
			}
			w.answers.answer(referee.Record{Client: w.client, Seq: a.Seq}, a.Partition, a.Offset, a.Err)
		})
	}
}

// plainly runs the scenario through Oncegate with idempotence off. Each record must be stored
// once, at the acknowledged offset.
func (s scenario) plainly(t *testing.T, name, struck string) {
	t.Helper()
	s.untilHit(t, name, func(t *testing.T, r *run) { r.plainly(t, struck) })
}

func (r *run) plainly(t *testing.T, struck string) {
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
	r.note(struck, report)
	// The order is not checked: without idempotence, a client with several requests in flight
	// changes it itself when it retries, with or without Oncegate. A client may give up while
	// a partition has no leader. Then it gets an error.
	// A client may also give up just when its success has arrived. Then its retry is stored again.
	unread := arrived.Unread(report.Acked)
	t.Logf("%d records are stored twice, and %d successes were never read", report.TooMany(), unread)
	tooMany := max(0, report.TooMany()-max(0, unread))
	if strings.HasPrefix(struck, "Oncegate is killed") && tooMany <= oneWrite*int64(1+*gateKills/10) {
		// Successes that were being sent at the moment of the kill count as delivered: the
		// journal notes them before they are sent. A kill rarely comes at such a moment.
		tooMany = 0
	}
	if report.Missing()+tooMany+report.WrongOffset > 0 || report.Acked+report.Failed != int64(s.records) || report.Failed > 0 && !strings.Contains(struck, "leader") {
		t.Errorf("not every record is stored once:\n%v", report)
	}
}

// oneWrite is how many records one write to a client acknowledges, as a rule: five batches of five.
const oneWrite = 25

var lost = flag.Int("lost", 40, "number of faults on each hop of TestPlainProducers, for each client")

// shortTimeout is how long clients wait for answers that come too late.
const shortTimeout = 250 * time.Millisecond

var allClients = flag.Bool("clients", false, "test the clients of other languages as well")

func TestPlainProducers(t *testing.T) {
	t.Parallel()
	testPlainProducers(t, "payments")
}

func TestPlainProducersOfMoreLibraries_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	names := []string{"kafka-go", "sarama"}
	if *allClients {
		names = append(names, "librdkafka", "kafkajs")
	}
	testPlainProducers(t, names...)
}

// The producers send no producer id. Acknowledgements are lost between the brokers and
// Oncegate, or clients close the connection before Oncegate has answered. Each record must be
// stored once. An answer that has reached the client's machine counts as delivered, so none is
// lost there.
func testPlainProducers(t *testing.T, names ...string) {
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			for _, l := range []foreign.Library{foreign.Librdkafka, foreign.KafkaJS} {
				if l.Name == name {
					kafka.RequireTools(t, l.Missing())
				}
			}
			plan := fmt.Sprintf("seed=1 limit=%d lose-ack=0.1 reset-ack=0.02 cut-after=0.02 cut-before=0.02", *lost)
			s := scenario{cluster: newest.Get(t), clients: []string{name}, records: 900 * *lost / 40}
			if name == "sarama" {
				s.records *= 2 // it sends more records in one request
			}
			near := s
			near.near = fmt.Sprintf("seed=1 limit=%d cut-after=0.12 cut-before=0.04", *lost)
			if name != "librdkafka" && name != "kafkajs" { // the programs of these have fixed timeouts
				near.responseTimeout = shortTimeout
				near.far = fmt.Sprintf("seed=2 limit=%d delay=%v delay-ack=0.03", *lost/4, 2*shortTimeout)
			}
			control := s
			control.responseTimeout = near.responseTimeout
			control.near = fmt.Sprintf("%s delay=%v delay-ack=0.02", plan, 2*shortTimeout)
			control.control(t)
			near.plainly(t, "client hop", "requests to Oncegate, and answers that come after the client has given up")
			s.far = plan
			s.plainly(t, "upstream hop", "answers from the brokers to Oncegate")
		})
	}
}

var (
	gateKills   = flag.Int("gate-kills", 3, "how often Oncegate is killed under each plain producer")
	brokerKills = flag.Int("broker-kills", 1, "how often a broker is killed under each plain producer")
)

// slowBrokers delays the brokers' answers, so that some are always on their way.
const slowBrokers = "seed=1 delay=30ms delay-ack=1"

// The producers send no producer id. Oncegate or a broker is killed while acknowledgements are
// on their way. With its journal, Oncegate still stores each record once. In the control run,
// all connections break as often.
func TestPlainProducersSurviveKills_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	names := []string{"kafka-go", "java"}
	if *allClients {
		// franz-go is missing: with idempotence off and several requests in flight, it
		// sends acknowledged batches again if one before them was not acknowledged.
		names = append(names, "sarama", "payments", "librdkafka", "kafkajs")
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			s := scenario{cluster: mortal.Get(t), clients: []string{name}, records: 500 + 700**gateKills, pace: 20 * time.Millisecond, near: slowBrokers}
			if name == "payments" {
				s.responseTimeout = 30 * time.Second // its default; this also limits it to one request in flight, since it has keys
			}
			times := func(n int, strike func(*testing.T, *run)) func(*testing.T, *run) {
				return func(t *testing.T, r *run) {
					for range n {
						strike(t, r)
						time.Sleep(300 * time.Millisecond)
					}
				}
			}
			s.disturb = times(*gateKills, func(t *testing.T, r *run) {
				for _, p := range r.proxies {
					p.CutAll()
				}
			})
			s.control(t)
			s.near, s.far = "", slowBrokers
			s.env = []string{"STATE_DIR=" + t.TempDir()}
			s.disturb = times(*gateKills, func(t *testing.T, r *run) {
				r.gate.Kill()
				r.gate.Restart(t)
			})
			s.plainly(t, "oncegate killed", fmt.Sprintf("Oncegate is killed %d times", *gateKills))
			s.records = 500 + 1500**brokerKills
			s.disturb = times(*brokerKills, func(t *testing.T, r *run) {
				b := r.cluster.Broker(r.cluster.Leader(t, r.topic, 0))
				b.Kill()
				time.Sleep(time.Second)
				if err := b.Start(); err != nil {
					t.Error(err)
				}
			})
			s.plainly(t, "broker killed", fmt.Sprintf("a leader is killed %d times", *brokerKills))
		})
	}
}
