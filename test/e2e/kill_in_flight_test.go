package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// program is a client without a producer id. It keeps some requests in flight until its
// connection ends, and never comes back.
type program struct {
	name  string
	acked int
	begun chan struct{} // closed after some answers

	mu      sync.Mutex
	sent    int
	stopped bool
}

// pipelined is how many requests a program keeps in flight.
const pipelined = 3

func (p *program) run(addr, topic string) {
	conn, err := raw.Dial(addr, limit)
	if err != nil {
		return
	}
	defer conn.Close()
	conn.ClientID = p.name
	for p.fill(conn, topic) {
		r, err := conn.Receive(raw.Request(&raw.Batch{Topic: topic}), int32(p.acked+1))
		if err != nil || raw.AnswerOf(r).Code != 0 {
			return
		}
		if p.acked++; p.acked == 20 {
			close(p.begun)
		}
	}
}

// fill sends requests until enough are in flight. It reports whether that has worked.
func (p *program) fill(conn *raw.Conn, topic string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; !p.stopped && p.sent < p.acked+pipelined; p.sent++ {
		b := &raw.Batch{Topic: topic, PID: -1, Epoch: -1, First: -1, Values: [][]byte{fmt.Appendf(nil, "%s %d", p.name, p.sent)}}
		if _, err := conn.Send(raw.Request(b)); err != nil {
			return false
		}
	}
	return true
}

// stop lets the program send no more. It returns how many requests it has sent.
func (p *program) stop() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	return p.sent
}

// started counts the programs, so that each has its own name.
var started atomic.Int64

// killAmong starts programs, and kills Oncegate when strike has returned. It returns the programs.
func killAmong(o *oncegate, topic string, count int, strike func([]*program)) (programs []*program) {
	var running sync.WaitGroup
	for range count {
		p := &program{name: fmt.Sprint("p", started.Add(1)), begun: make(chan struct{})}
		programs = append(programs, p)
		running.Go(func() { p.run(fmt.Sprintf("127.0.0.1:%d", o.Port+2), topic) })
	}
	strike(programs)
	o.Kill()
	running.Wait()
	return programs
}

// awaitBegun waits until all programs get answers.
func awaitBegun(t *testing.T, programs []*program) {
	t.Helper()
	for _, p := range programs {
		select {
		case <-p.begun:
		case <-time.After(limit):
			t.Fatalf("%s gets no answers", p.name)
		}
	}
}

// last is a value that no program sends.
const last = "last"

// awaitSentAgain waits until Oncegate has sent what the programs had in flight. It writes a message
// in the name of each, which has to wait for that.
func awaitSentAgain(t *testing.T, o *oncegate, topic string, programs []*program) {
	t.Helper()
	for _, p := range programs {
		writeLast(t, o, topic, p.name)
	}
}

func writeLast(t *testing.T, o *oncegate, topic, clientID string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(o.Bootstrap()), kgo.ClientID(clientID), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0), kgo.RecordDeliveryTimeout(limit))
	if err != nil {
		t.Fatal(err)
	}
	err = client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(last)}).FirstErr()
	client.Close()
	if err != nil {
		t.Fatal(err)
	}
}

// logOf returns the values of a partition's records up to its end.
func logOf(t *testing.T, c *kafka.Cluster, topic string) (values []string) {
	t.Helper()
	c.AwaitStored(t, topic)
	end := endOffset(t, c, topic)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(0)}}), shortFetches)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	for int64(len(values)) < end && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// check compares the log with what the programs know. What was answered must be stored, nothing
// twice, and each program's batches in their order without a gap. It returns how many batches without
// an answer are stored, and how many are not.
func check(t *testing.T, log []string, programs []*program) (stored, missing int) {
	t.Helper()
	next := make(map[string]int)
	for _, v := range log {
		if v == last {
			continue
		}
		name, _, _ := strings.Cut(v, " ")
		if want := fmt.Sprintf("%s %d", name, next[name]); v != want {
			t.Errorf("the log has %q instead of %q", v, want)
		}
		next[name]++
	}
	for _, p := range programs {
		if next[p.name] < p.acked {
			t.Errorf("%s: %d are stored, but %d were acknowledged", p.name, next[p.name], p.acked)
		}
		stored += next[p.name] - p.acked
		missing += p.sent - next[p.name]
	}
	return stored, missing
}

// The broker hangs. Then it and Oncegate are killed, and the clients never come back. The next
// Oncegate stores what they had sent. Without STATE_DIR nobody does.
func TestKilledWithFramesInFlight_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	c := kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1})
	for _, name := range []string{"control", "oncegate"} {
		t.Run(name, func(t *testing.T) {
			state := ""
			if name == "oncegate" {
				state = t.TempDir()
			}
			topic := newTopicOf(t, c, 1)
			o := startOncegate(t, c.Bootstrap(), "127.0.0.1", "STATE_DIR="+state, "UPSTREAM_GIVE_UP=5m")
			writeLast(t, o, topic, "first") // until the broker takes messages
			const stamped = `oncegate_batches_total{result="stamped"}`
			sent := o.Metric(t, stamped)
			programs := killAmong(o, topic, 5, func(all []*program) {
				awaitBegun(t, all)
				c.Broker(1).Pause()
				wait.Until(t, "all programs wait for answers", func() bool { return o.Metric(t, "oncegate_in_flight_requests") == pipelined*len(all) })
				for _, p := range all {
					sent += p.stop()
				}
				wait.Until(t, "Oncegate has taken all batches", func() bool { return o.Metric(t, stamped) >= sent })
			})
			c.Broker(1).Kill()
			if err := c.Broker(1).Start(); err != nil {
				t.Fatal(err)
			}
			o.Restart(t)
			awaitSentAgain(t, o, topic, programs)
			stored, missing := check(t, logOf(t, c, topic), programs)
			t.Logf("of the batches without an answer, %d are stored, and %d are not", stored, missing)
			if lost := missing > 0; lost != (name == "control") {
				t.Errorf("%d batches are missing", missing)
			}
		})
	}
}

const killsAtAnyMoment = 100

// Oncegate is killed at any moment, again and again, also before it has sent everything that the
// previous one had left. The clients never come back. Nothing is lost, and nothing is stored twice.
func TestKilledAtEveryMoment_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	c := kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1})
	c.Break(t, kafka.Plan(t, "seed=1 delay=30ms delay-ack=0.3"))
	topic := newTopicOf(t, c, 1)
	o := startOncegate(t, c.FaultyBootstrap(), "127.0.0.1", "STATE_DIR="+t.TempDir(), "UPSTREAM_GIVE_UP=5m")
	writeLast(t, o, topic, "first") // until the broker takes messages
	random := dice.New(t)
	var programs []*program
	const resent = `oncegate_rescues_total{how="sent_again"}`
	sentAgain := 0
	for left := killsAtAnyMoment; left > 0; left-- {
		programs = append(programs, killAmong(o, topic, 4, func(all []*program) {
			if left == 1 {
				awaitBegun(t, all)
			}
			time.Sleep(random.Duration(300 * time.Millisecond))
			sentAgain += o.Metric(t, resent)
		})...)
		o.Restart(t)
	}
	awaitSentAgain(t, o, topic, programs)
	sentAgain += o.Metric(t, resent)
	acked := 0
	for _, p := range programs {
		acked += p.acked
	}
	stored, _ := check(t, logOf(t, c, topic), programs)
	t.Logf("%d kills: %d batches were acknowledged, and %d others are stored; Oncegate has sent %d again", killsAtAnyMoment, acked, stored, sentAgain)
	if acked == 0 || stored == 0 || sentAgain == 0 {
		t.Error("the kills hit nothing in flight")
	}
}
