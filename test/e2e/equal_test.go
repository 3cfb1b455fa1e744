package e2e

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	kafkago "github.com/segmentio/kafka-go"

	"github.com/oncegate/oncegate/internal/audit"
	foreign "github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kafka"
)

// clickers are the workers of TestEqualMessages.
const clickers = 16

var clickTime = flag.Duration("clicks", 2*time.Second, "how long TestEqualMessages sends, with each library")

// Sixteen workers of a website each open a producer, send "click", close the producer, and
// start again. Their client ids are the library's default. There are no faults, except that
// the processes of one library are killed and started again. Every acknowledged click must
// be stored, directly with Kafka and through Oncegate.
func TestEqualMessages(t *testing.T) {
	t.Parallel()
	cluster := newest.Get(t)
	gate := startOncegate(t, cluster.Bootstrap(), "127.0.0.1")
	killed := foreign.Librdkafka.Name
	for _, l := range []foreign.Library{foreign.Librdkafka, foreign.KafkaGo, foreign.KafkaJS, foreign.Java, foreign.Sarama, foreign.FranzGo} {
		t.Run(l.Name, func(t *testing.T) {
			kafka.RequireTools(t, l.Missing())
			if _, err := l.Version(t.Context()); err != nil { // installs it
				t.Fatal(err)
			}
			ways := []struct {
				name      string
				bootstrap []string
				topic     string
				history   *audit.History
			}{
				{"directly to Kafka", cluster.Bootstrap(), newTopicOf(t, cluster, 1), audit.NewHistory()},
				{"through Oncegate", []string{gate.Bootstrap()}, newTopicOf(t, cluster, 1), audit.NewHistory()},
			}
			var work sync.WaitGroup
			for _, w := range ways {
				work.Go(func() { click(t, l, w.bootstrap, w.topic, w.history, l.Name == killed) })
			}
			work.Wait()
			unanswered := int64(0)
			if l.Name == killed {
				unanswered = clickers
			}
			for _, w := range ways {
				r := checkLog(t, cluster, w.topic, w.history)
				t.Logf("%s: %d acknowledged, %d stored", w.name, r.Acked, r.Stored)
				noteClicks(l.Name, w.name, r)
				if !r.OK() || r.Acked == 0 || r.Failed > 0 || r.Unanswered > unanswered {
					t.Errorf("%s:\n%v", w.name, r)
				}
			}
		})
	}
}

// A program sends five payments, each with the time of its event. It runs three times, and means
// every payment. So all fifteen must be stored.
func TestEqualRuns(t *testing.T) {
	t.Parallel()
	cluster := newest.Get(t)
	gate := startOncegate(t, cluster.Bootstrap(), "127.0.0.1")
	topic, history, event := newTopicOf(t, cluster, 1), audit.NewHistory(), time.Now().Truncate(time.Second)
	const runs, payments = 3, 5
	for run := range runs {
		connections := &kafkago.Transport{}
		writer := &kafkago.Writer{Addr: kafkago.TCP(gate.Bootstrap()), Topic: topic, RequiredAcks: kafkago.RequireOne, BatchSize: 1, Transport: connections}
		for i := range payments {
			r, value := audit.Record{Client: "kafka-go", Seq: int64(run*payments + i)}, fmt.Sprint("payment ", i)
			history.SentEqual(r, "", value)
			if err := writer.WriteMessages(t.Context(), kafkago.Message{Value: []byte(value), Time: event}); err != nil {
				t.Fatal(err)
			}
			history.Ack(audit.Ack{Client: r.Client, Seq: r.Seq, Offset: -1})
		}
		writer.Close()
		connections.CloseIdleConnections()
	}
	if r := checkLog(t, cluster, topic, history); !r.OK() || r.Stored != runs*payments {
		t.Error(r)
	}
}

// click lets workers send equal messages. With kill, they are killed once and
// start again.
func click(t *testing.T, l foreign.Library, bootstrap []string, topic string, h *audit.History, kill bool) {
	sent, answered := int64(0), int64(0)
	run := func(d time.Duration, kill bool) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		clicks, err := l.Click(ctx, bootstrap, topic, clickers, func() {
			h.SentEqual(audit.Record{Client: l.Name, Seq: sent}, "", "click")
			sent++
		}, func(a foreign.Answer) {
			// All clicks are equal, so it doesn't matter which one an answer is for.
			ack := audit.Ack{Client: l.Name, Seq: answered, Partition: a.Partition, Offset: a.Offset}
			if a.Err != nil {
				ack.Error = a.Err.Error()
			}
			answered++
			h.Ack(ack)
		})
		if err != nil {
			t.Error(err)
			return
		}
		time.Sleep(d)
		if kill {
			cancel()
		}
		if err := clicks.Close(); err != nil && !kill {
			t.Error(err)
		}
	}
	if kill {
		run(*clickTime/2, true)
		answered = sent
		run(*clickTime/2, false)
	} else {
		run(*clickTime, false)
	}
}
