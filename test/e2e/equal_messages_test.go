package e2e

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/internal/socket/faults"
	foreign "github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// clickers are the workers of TestEqualMessages.
const clickers = 16

// clickTime is how long they send, with each library.
const clickTime = 2 * time.Second

// Sixteen workers of a website each open a producer, send "click", close the producer, and
// start again. Their client ids are the library's default. There are no faults, except that
// the processes of one library are killed and started again. Every
// acknowledged click must be stored, directly with Kafka and through Oncegate.
func TestEqualMessages_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	cluster := newest.Get(t)
	gate := startOncegate(t, cluster.Bootstrap(), "127.0.0.1")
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
				history   *referee.History
			}{
				{"directly to Kafka", cluster.Bootstrap(), newTopicOf(t, cluster, 1), referee.NewHistory()},
				{"through Oncegate", []string{gate.Bootstrap()}, newTopicOf(t, cluster, 1), referee.NewHistory()},
			}
			killed := l.Name == foreign.Librdkafka.Name
			var work sync.WaitGroup
			for _, w := range ways {
				work.Go(func() { click(t, l, w.bootstrap, w.topic, w.history, killed) })
			}
			work.Wait()
			unanswered := int64(0)
			if killed {
				unanswered = clickers
			}
			for _, w := range ways {
				r := checkLog(t, cluster, w.topic, w.history)
				t.Logf("%s: %d acknowledged, %d stored", w.name, r.Acked, r.Stored)
				if !r.OK() || r.Acked == 0 || r.Failed > 0 || r.Unanswered > unanswered {
					t.Errorf("%s:\n%v", w.name, r)
				}
			}
		})
	}
}

// shortLived are the libraries of the tests whose programs run several times.
var shortLived = []foreign.Library{foreign.KafkaGo, foreign.Librdkafka, foreign.KafkaJS, foreign.Java}

// sendOnce runs a program that sends the records 0 to count−1, and returns how many were
// acknowledged. The end of ctx kills the program.
func sendOnce(ctx context.Context, t *testing.T, l foreign.Library, j foreign.Job, count int64) (acked int) {
	t.Helper()
	p, err := l.Start(ctx, j, func(a foreign.Answer) {
		if a.Err == nil {
			acked++
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	for seq := range count {
		if p.Send(0, j.Client, seq) != nil {
			break // Close tells why
		}
	}
	if err := p.Close(); err != nil && ctx.Err() == nil {
		t.Error(err)
	}
	return acked
}

// A program sends five payments, each with the time of its event. It runs three times, and means
// every payment. So all fifteen must be stored.
func TestEqualRuns_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	cluster := newest.Get(t)
	gate := startOncegate(t, cluster.Bootstrap(), "127.0.0.1")
	for _, l := range shortLived {
		t.Run(l.Name, func(t *testing.T) {
			kafka.RequireTools(t, l.Missing())
			const runs, payments = 3, 5
			job := foreign.Job{Bootstrap: []string{gate.Bootstrap()}, Topic: newTopicOf(t, cluster, 1), Client: "payments"}
			acked, event := 0, time.Now().Truncate(time.Second)
			for range runs {
				acked += sendOnce(t.Context(), t, l.At(event), job, payments)
			}
			if stored := len(readAll(t, cluster, job.Topic)); acked != runs*payments || stored != acked {
				t.Errorf("%d payments are acknowledged and %d are stored, want %d", acked, stored, runs*payments)
			}
		})
	}
}

// Each heartbeat has a process of its own. The first one is killed after it has waited in vain, as by a timeout. Its
// stored copy pays for the next heartbeat, but for no further one.
func TestEqualHeartbeats_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	cluster := newest.Get(t)
	for _, l := range shortLived {
		t.Run(l.Name, func(t *testing.T) {
			kafka.RequireTools(t, l.Missing())
			first, kill := context.WithCancel(t.Context())
			defer kill()
			answer := make(chan struct{})
			cluster.Break(t, &faults.Plan{Watch: func(p faults.Passage) {
				if p.Moment == faults.Answered {
					if first.Err() == nil {
						time.Sleep(stamp.ShortestTimeout)
					}
					kill()
					select {
					case <-answer:
					case <-t.Context().Done():
					}
				}
			}})
			gate := startOncegate(t, cluster.FaultyBootstrap(), "127.0.0.1")
			job := foreign.Job{Bootstrap: []string{gate.Bootstrap()}, Topic: newTopicOf(t, cluster, 1), Client: "heartbeat"}
			acked := sendOnce(first, t, l, job, 1)
			close(answer)
			const later = 3
			for range later {
				acked += sendOnce(t.Context(), t, l, job, 1)
			}
			if stored := len(readAll(t, cluster, job.Topic)); acked != later || stored != acked {
				t.Errorf("%d heartbeats are acknowledged and %d are stored, want %d", acked, stored, later)
			}
		})
	}
}

// click lets workers send equal messages. With kill, they are killed once and
// start again.
func click(t *testing.T, l foreign.Library, bootstrap []string, topic string, h *referee.History, kill bool) {
	sent, answered := int64(0), int64(0)
	run := func(d time.Duration, kill bool) {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		var begun atomic.Bool
		clicks, err := l.Click(ctx, bootstrap, topic, clickers, func() {
			h.SentEqual(referee.Record{Client: l.Name, Seq: sent}, "", "click")
			sent++
		}, func(a foreign.Answer) {
			// All clicks are equal, so it doesn't matter which one an answer is for.
			ack := referee.Ack{Client: l.Name, Seq: answered, Partition: a.Partition, Offset: a.Offset}
			if a.Err != nil {
				ack.Error = a.Err.Error()
			}
			answered++
			h.Ack(ack)
			begun.Store(true)
		})
		if err != nil {
			t.Error(err)
			return
		}
		wait.For(wait.Limit, begun.Load)
		time.Sleep(d) // the length of the load
		if kill {
			cancel()
		}
		if err := clicks.Close(); err != nil && !kill {
			t.Error(err)
		}
	}
	if kill {
		run(clickTime/2, true)
		answered = sent
		run(clickTime/2, false)
	} else {
		run(clickTime, false)
	}
}
