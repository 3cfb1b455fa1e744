package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const deadLetters = "deadletters"

// letterRows are the situations in which the cost of dead-letter= is measured.
var letterRows = []costRow{
	{name: "full speed", client: "franz-go", partitions: 6},
	{name: "2,000 messages/s, Kafka 20 ms away", client: "franz-go", partitions: 6, rate: 2000, kafkaAway: 20 * time.Millisecond},
}

// letterSubject is an Oncegate whose rule has a dead-letter topic, or has none.
type letterSubject struct {
	*subject
	topic, dead string
	client      *kgo.Client
	next        int // the first id that it has not got yet
}

// runDeadLetters measures what dead-letter= costs, beside the same rule without it.
func (b *bench) runDeadLetters() error {
	c := &costRun{bench: b}
	defer c.stopKafka()
	fmt.Fprint(b.out, "\n| load | ids | repeats | without | with `dead-letter=` | ratio | ratio of Oncegate's CPU time |\n|---|---|---|---|---|---|---|\n")
	for _, row := range letterRows {
		for _, kind := range []string{inMemory, inStore} {
			if err := c.measureLetters(&row, kind); err != nil {
				return fmt.Errorf("%s, %s: %w", row.name, kind, err)
			}
		}
	}
	return nil
}

func (c *costRun) measureLetters(row *costRow, kind string) error {
	var relays []net.Listener
	defer func() {
		c.stopAll()
		for _, l := range relays {
			l.Close()
		}
	}()
	upstream, err := c.startUpstream(row, &relays)
	if err != nil {
		return err
	}
	var pair [2]*letterSubject
	for i := range pair {
		if pair[i], err = c.startLetterSubject(row, kind, upstream, i == 1); err != nil {
			return err
		}
		defer pair[i].client.Close()
	}
	for _, repeats := range []bool{false, true} {
		var figures [2][]float64
		var ratios, cpuRatios []float64
		for round := -1; round < c.rounds; round++ { // the first one warms up
			var got [2]costLine
			for turn := range pair {
				i := (turn + max(0, round)) % 2 // they take turns to go first
				if got[i], err = c.sendWithRepeats(row, pair[i], repeats); err != nil {
					return fmt.Errorf("%w%s", err, pair[i].proc.said())
				}
			}
			if round < 0 {
				continue
			}
			for i, l := range got {
				figures[i] = append(figures[i], figureOfLetters(row, l))
			}
			ratios, cpuRatios = append(ratios, figures[1][round]/figures[0][round]), append(cpuRatios, got[1].CPU/got[0].CPU)
		}
		format, share := "%.0f/s", "none"
		if row.rate > 0 {
			format = "%.1f ms"
		}
		if repeats {
			share = "a tenth"
		}
		fmt.Fprintf(c.out, "| %s | %s | %s | "+format+" | "+format+" | %s | %s |\n", row.name, kind, share, middle(figures[0]), middle(figures[1]), withRange(ratios), withRange(cpuRatios))
	}
	return nil
}

// figureOfLetters returns the throughput at full speed, and otherwise the median wait.
func figureOfLetters(row *costRow, l costLine) float64 {
	if row.rate > 0 {
		return l.P50
	}
	return l.rate()
}

// withRange returns the median, the lowest and the highest.
func withRange(all []float64) string {
	return fmt.Sprintf("%.2f (%.2f–%.2f)", middle(all), slices.Min(all), slices.Max(all))
}

func (c *costRun) startLetterSubject(row *costRow, kind, upstream string, hasLetters bool) (s *letterSubject, err error) {
	s = &letterSubject{topic: fmt.Sprint("letters-", time.Now().UnixNano())}
	if err := c.createTopic(s.topic, row.partitions); err != nil {
		return nil, err
	}
	settings := []string{"IDEMPOTENCY_KEYS=" + s.topic + " header:id enforce", "IDEMPOTENCY_BYTES=256MiB"}
	if hasLetters {
		s.dead = s.topic + ".left-out"
		settings[0] += " dead-letter=" + s.dead
		if err := c.createTopic(s.dead, 1); err != nil {
			return nil, err
		}
	}
	if kind == inStore {
		store, err := c.startStore()
		if err != nil {
			return nil, err
		}
		settings = append(settings, "IDEMPOTENCY_STORE=redis://"+store.addr)
	}
	s.subject = oncegateWith(kind, settings...)
	if err := c.startSubjects([]*subject{s.subject}, upstream); err != nil {
		return nil, err
	}
	s.client, err = kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.DefaultProduceTopic(s.topic))
	return s, err
}

// sendWithRepeats sends records of 100 bytes. With repeats, every tenth has an id of the first round. It fails unless
// each topic has got the records that it should.
func (c *costRun) sendWithRepeats(row *costRow, s *letterSubject, repeats bool) (costLine, error) {
	count := int(c.measure.Seconds() * fullSpeed)
	if row.rate > 0 {
		count = int(c.measure.Seconds() * float64(row.rate))
	}
	before, err := c.storedByLetterSubject(s)
	if err != nil {
		return costLine{}, err
	}
	var failure atomic.Pointer[error]
	took, value, first := make([]float64, count), make([]byte, 100), s.next
	cpu, began := s.proc.cpu(), time.Now()
	for i := range count {
		if row.rate > 0 {
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(row.rate))))
		}
		id, sent := i, time.Now()
		if !repeats || i%10 != 0 {
			id = s.next
			s.next++
		}
		r := &kgo.Record{Key: strconv.AppendInt(nil, int64(id%1000), 10), Value: value, Headers: []kgo.RecordHeader{{Key: "id", Value: strconv.AppendInt(nil, int64(id), 10)}}}
		s.client.Produce(context.Background(), r, func(_ *kgo.Record, err error) {
			took[i] = time.Since(sent).Seconds() * 1e3
			if err != nil {
				failure.Store(&err)
			}
		})
	}
	s.client.Flush(context.Background())
	l := costLine{Records: count, Seconds: time.Since(began).Seconds(), CPU: (s.proc.cpu() - cpu).Seconds(), P50: middle(took)}
	if err := failure.Load(); err != nil {
		return l, *err
	}
	want := [2]int{before[0] + s.next - first, 0}
	if s.dead != "" {
		want[1] = before[1] + count - (s.next - first)
	}
	after, err := c.storedByLetterSubject(s)
	if err == nil && after != want {
		err = fmt.Errorf("the topic and the dead-letter topic have %d records, instead of %d", after, want)
	}
	return l, err
}

// storedByLetterSubject returns how many records a subject's topic has, and how many its dead-letter topic.
func (c *costRun) storedByLetterSubject(s *letterSubject) (n [2]int, err error) {
	n[0], err = c.stored(s.topic)
	if err == nil && s.dead != "" {
		n[1], err = c.stored(s.dead)
	}
	return n, err
}
