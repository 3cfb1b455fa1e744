package chaos

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/test/kit/java"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// lane is one producer, or a crowd of them, and its way to Kafka.
type lane struct {
	name       string // the client id, and the client of its records
	library    string // empty: franz-go; crowd: several of these
	through    int    // which gate: plainGate or onceGate
	idempotent bool   // with a producer id
	inFlight   int    // requests for each broker
	records    int    // how many to write; only for Java
}

// Which of the two Oncegates a lane goes through.
const (
	plainGate = iota // with STAMP=off: it only forwards batches without a producer id
	onceGate
	gates
)

// pair is a lane and its control, which shows what happens without deduplication. Both use
// the same client library with the same number of requests in flight.
type pair struct {
	mode          string
	control, lane lane
}

// Controls send no producer id: with one, Kafka's own sequence check would prevent their
// duplicates. The lanes without a producer id differ from their controls only in the gate.
var franz = []pair{
	{"track", lane{"plain-5", "", plainGate, false, 5, 0}, lane{"track", "", onceGate, true, 5, 0}},
	{"stamp", lane{"plain-1", "", plainGate, false, 1, 0}, lane{"stamp", "", onceGate, false, 1, 0}},
	{crowd, lane{"plain-crowd", crowd, plainGate, false, 1, 0}, lane{"crowd", crowd, onceGate, false, 1, 0}},
}

var javaPair = pair{"track, Java", lane{"java-plain-5", "java", plainGate, false, 5, 0}, lane{"java-track", "java", onceGate, true, 5, 0}}

// run is a running lane.
type run struct {
	lane
	history *referee.History
	patient bool // its clients wait longer for an answer than Oncegate waits for the broker
	acked   atomic.Int64
	failed  atomic.Int64
	done    atomic.Bool // it has written all its records
}

const (
	partitions = 3
	// tick is the time between two records of a partition. Each answer is delayed by
	// ackLag, one after the other. So a client mostly has as many requests in flight as it
	// may have.
	tick   = 20 * time.Millisecond
	ackLag = "delay=20ms delay-ack=1"
	// responseTimeout is how long a client waits for an answer. produceTimeout is the
	// timeout that it sends to the broker, which is a bit shorter.
	produceTimeout  = 600 * time.Millisecond
	responseTimeout = produceTimeout + 400*time.Millisecond
	finishTimeout   = 40 * time.Second
)

// gateTimeouts makes Oncegate give up before its clients do. With the default settings of
// both, it is the same.
var gateTimeouts = []string{"UPSTREAM_GIVE_UP=700ms", "UPSTREAM_DIAL_TIMEOUT=1s"}

// One in equalEvery records is equal to others.
const equalEvery = 4

// produce writes records to all partitions in turn until stop is closed. It returns after
// the last answer.
func (r *run) produce(ctx context.Context, bootstrap, topic string, stop <-chan struct{}) error {
	switch r.library {
	case "java":
		return r.produceJava(ctx, bootstrap, topic)
	case crowd:
		return r.produceCrowd(ctx, bootstrap, topic, stop)
	}
	client, err := kgo.NewClient(r.options(bootstrap, topic)...)
	if err != nil {
		return err
	}
	defer client.Close()
	every := time.NewTicker(tick)
	defer every.Stop()
	for seq := int64(0); ; {
		for p := range int32(partitions) {
			rec := referee.Record{Client: r.name, Seq: seq}
			seq++
			var message *kgo.Record
			if seq%equalEvery == 0 {
				message = r.equalMessage(rec, p)
			} else {
				r.history.Sent(rec)
				message = &kgo.Record{Value: rec.Value(0), Partition: p}
			}
			client.Produce(ctx, message, func(k *kgo.Record, err error) {
				r.answer(rec, k.Partition, k.Offset, err)
			})
		}
		select {
		case <-every.C:
		case <-stop:
			return client.Flush(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// options returns the options for the lane's clients.
func (r *run) options(bootstrap, topic string) []kgo.Opt {
	overhead := responseTimeout - produceTimeout
	if r.patient {
		overhead *= 20
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(bootstrap), kgo.ClientID(r.name), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.MaxBufferedRecords(200), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.DialTimeout(responseTimeout),
		kgo.ProduceRequestTimeout(produceTimeout), kgo.RequestTimeoutOverhead(overhead),
		kgo.UnknownTopicRetries(-1),
		kgo.AlwaysRetryEOF(), // franz-go would take a kill during the handshake for a wrong configuration
	}
	if !r.idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(r.inFlight))
	}
	return opts
}

func (r *run) produceJava(ctx context.Context, bootstrap, topic string) error {
	for i := range int64(r.records) {
		rec := referee.Record{Client: r.name, Seq: i}
		if i%equalEvery == equalEvery-1 {
			r.history.SentEqual(rec, r.name, "click")
		} else {
			r.history.Sent(rec)
		}
	}
	return java.Program{Name: "produce", Args: map[string]string{
		"bootstrap.servers": bootstrap, "topic": topic, "client": r.name,
		"count": fmt.Sprint(r.records), "partitions": fmt.Sprint(partitions), "pace": "100", "equal": fmt.Sprint(equalEvery),
		"enable.idempotence": fmt.Sprint(r.idempotent), "max.in.flight.requests.per.connection": fmt.Sprint(r.inFlight),
		"request.timeout.ms": fmt.Sprint(responseTimeout.Milliseconds()),
	}}.Run(ctx, func(e java.Event) {
		if e.Event != "ack" {
			return
		}
		var err error
		if e.Error != "" {
			err = fmt.Errorf("%s", e.Error)
		}
		r.answer(referee.Record{Client: e.Client, Seq: e.Seq}, e.Partition, e.Offset, err)
	})
}

func (r *run) answer(rec referee.Record, partition int32, offset int64, err error) {
	a := referee.Ack{Client: rec.Client, Seq: rec.Seq, Partition: partition, Offset: offset}
	if err != nil {
		a.Error = err.Error()
		r.failed.Add(1)
	} else {
		r.acked.Add(1)
	}
	r.history.Ack(a)
}

// fetch downloads what the tests need from package registries into the cache.
func fetch() error {
	if err := kafka.Fetch(kafka.V44); err != nil {
		return err
	}
	for _, l := range reordering {
		if _, err := l.Installed(); err != nil {
			return err
		}
	}
	return java.Fetch()
}
