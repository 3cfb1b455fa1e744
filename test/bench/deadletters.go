package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/redis"
)

const deadLetters = "deadletters"

// letterLoad is the load in which the cost of dead-letter= is measured: franz-go at full speed.
var letterLoad = costRow{client: "franz-go", partitions: 6}

var (
	letterPlaces   = []string{inMemory, inStore}
	letterSubjects = [2]string{"without", "with dead-letter="}
)

// letterRow returns the row of the results for a place of the ids. Its name is the first two cells.
func letterRow(place string, repeats bool) *costRow {
	if repeats {
		return &costRow{name: place + " | a tenth"}
	}
	return &costRow{name: place + " | none"}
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
	for _, place := range letterPlaces {
		if err := c.measureLetters(&letterLoad, place); err != nil {
			return fmt.Errorf("%s: %w", place, err)
		}
	}
	fmt.Fprintln(b.out)
	return writeDeadLetters(b.out, map[string]*lines{deadLetters: &c.got})
}

func (c *costRun) measureLetters(row *costRow, kind string) error {
	defer c.stopAll()
	upstream, err := c.startUpstream(row, nil) // Kafka is near, so there is no relay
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
		for round := -1; round < c.rounds; round++ { // the first one warms up
			var got [2]costLine
			for turn := range pair {
				i := (turn + max(0, round)) % 2 // they take turns to go first
				if got[i], err = c.sendWithRepeats(pair[i], repeats); err != nil {
					return fmt.Errorf("%w%s", err, pair[i].proc.said())
				}
			}
			if round < 0 {
				continue
			}
			for i, l := range got {
				l.Workload, l.Row, l.Subject, l.Round = deadLetters, letterRow(kind, repeats).name, letterSubjects[i], round
				c.got.costs = append(c.got.costs, l)
				if err := c.json.Encode(l); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func writeDeadLetters(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| ids are in | repeats | messages/s without `dead-letter=` | with it | ratio |\n|---|---|---|---|---|\n")
	costs, without, with := all[deadLetters].costs, letterSubjects[0], letterSubjects[1]
	for _, place := range letterPlaces {
		for _, repeats := range []bool{false, true} {
			r := letterRow(place, repeats)
			ratios := r.ratiosTo(costs, with, without, 0)
			if len(ratios) == 0 {
				return fmt.Errorf("%s is not measured", r.name)
			}
			fmt.Fprintf(out, "| %s | %.0f | %.0f | %.2f (%.2f–%.2f) |\n", r.name, medianOf(r.linesOf(costs, without), costLine.rate),
				medianOf(r.linesOf(costs, with), costLine.rate), middle(ratios), ratios[0], ratios[len(ratios)-1])
		}
	}
	return nil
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
		store, err := c.startStore(redis.Redis)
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
func (c *costRun) sendWithRepeats(s *letterSubject, repeats bool) (costLine, error) {
	count := int(c.measure.Seconds() * fullSpeed)
	before, err := c.storedByLetterSubject(s)
	if err != nil {
		return costLine{}, err
	}
	var failure atomic.Pointer[error]
	took, value, first := make([]float64, count), make([]byte, 100), s.next
	cpu, began := s.proc.cpu(), time.Now()
	for i := range count {
		id, sent := i, time.Now()
		if !repeats || i%10 != 0 {
			id = s.next
			s.next++
		}
		r := &kgo.Record{Key: strconv.AppendInt(nil, int64(id%1000), 10), Value: value, Headers: []kgo.RecordHeader{{Key: "id", Value: strconv.AppendInt(nil, int64(id+1), 10)}}}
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
