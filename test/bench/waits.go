package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/clients"
)

const (
	waits = "waits"

	warmUp = 3 // seconds
	// edge is the time at either end of a measurement whose waits are compared, at most half of it.
	edge = 10 * time.Second
	// patience is how long a producer may take for its answers after the last record.
	patience = 10 * time.Second
	// repeats is the number of ids that are sent again at the end. They show that a rule is in force.
	repeats = 20
)

// trial is the measurement of one cell. Its twin and its Oncegates run at the same time.
type trial struct {
	cell
	pacer   *pacer
	targets []*target
	lines   []waitLine // by target
	err     error      // once it is set, the trial takes no further step
}

// runWaits measures how long the messages of a steady producer wait for a distant Kafka. A cell
// that fails doesn't end the run.
func (b *bench) runWaits() error {
	if b.twins.together < 1 || b.twins.rate < repeats || b.rounds != 1 {
		return fmt.Errorf("-together must be at least 1, -rate at least %d, and -rounds 1", repeats)
	}
	return b.withTwins(func(r *twinRun) error {
		if b.twins.hot {
			if err := r.heatKafka(); err != nil {
				return err
			}
		}
		var failures []error
		for cells := range slices.Chunk(r.cells, b.twins.together) {
			trials, err := r.measureTogether(cells)
			if err != nil {
				return err
			}
			for _, t := range trials {
				if t.err != nil {
					failures = append(failures, fmt.Errorf("%v: %w", t.cell, t.err))
					continue
				}
				for _, l := range t.lines {
					r.got.waits = append(r.got.waits, l)
					failures = append(failures, b.json.Encode(l))
					fmt.Fprintf(os.Stderr, "%v, %s: %v ms\n", l.cell, l.Subject, l.All)
				}
			}
		}
		fmt.Fprintln(b.out)
		return errors.Join(append(failures, writeWaitDetails(b.out, map[string]*lines{waits: &r.got}))...)
	})
}

// measureTogether measures cells side by side. All of them finish a step before the next begins,
// so that no start disturbs a measurement.
func (r *twinRun) measureTogether(cells []cell) (trials []*trial, err error) {
	for _, c := range cells {
		t, err := r.startTrial(c)
		if err != nil {
			return nil, fmt.Errorf("%v: %w", c, err)
		}
		trials = append(trials, t)
	}
	for _, step := range []func(*trial) error{r.warmUp, r.measureTrial, r.countStored} {
		var all sync.WaitGroup
		for _, t := range trials {
			if t.err == nil {
				all.Go(func() { t.err = step(t) })
			}
		}
		all.Wait()
	}
	for _, t := range trials {
		r.releasePacer(t.Library, t.pacer)
		for _, target := range t.targets {
			t.err = errors.Join(t.err, r.endTarget(target))
		}
	}
	return trials, nil
}

func (r *twinRun) startTrial(c cell) (t *trial, err error) {
	t = &trial{cell: c}
	if t.pacer, err = r.takePacer(c.Library); err != nil {
		return nil, err
	}
	for i, subject := range r.names {
		topic := fmt.Sprintf("%s-%d-%s-%d", c.Library, c.Away, c.Codec, i)
		if err := r.createTopic(topic, 1); err != nil {
			return nil, err
		}
		target, err := r.startTarget(c, subject, topic)
		if err != nil {
			return nil, err
		}
		t.targets = append(t.targets, target)
	}
	return t, nil
}

func (r *twinRun) warmUp(t *trial) error {
	var names []string
	for _, target := range t.targets {
		if err := target.ready(); err != nil {
			return fmt.Errorf("%s: %w", target.subject, err)
		}
		names = append(names, target.String())
	}
	if err := t.pacer.open(t.Codec, names...); err != nil {
		return err
	}
	// The first record goes alone. kafkajs fails sends that wait too long for its first connection.
	if _, err := t.pacer.send(job{count: 1, patience: patience}); err != nil {
		return err
	}
	_, err := t.pacer.send(job{first: 1, count: warmUp*r.twins.rate - 1, rate: r.twins.rate, patience: patience})
	return err
}

func (r *twinRun) measureTrial(t *trial) error {
	count := int(r.measure.Seconds() * float64(r.twins.rate))
	cpu := make([]time.Duration, len(t.targets))
	for i, target := range t.targets {
		cpu[i] = target.cpu()
	}
	before := readMachineTime()
	all, err := t.pacer.send(job{first: warmUp * r.twins.rate, count: count, rate: r.twins.rate, patience: patience})
	busy := readMachineTime().busySince(before)
	atEdge := min(count/2, int(edge.Seconds())*r.twins.rate)
	for i, w := range all {
		target := t.targets[i]
		l := waitLine{
			Workload: waits, cell: t.cell, Subject: target.subject, Records: count, Failed: w.failed,
			All: percentilesOf(w.ms), First: percentilesOf(w.ms[:atEdge]), Last: percentilesOf(w.ms[count-atEdge:]),
			CPU: (target.cpu() - cpu[i]).Seconds(), Busy: busy,
		}
		if target.subject == inStore {
			l.StoreAway = r.twins.storeAway.Seconds() * 1e3
		}
		t.lines = append(t.lines, l)
	}
	return err
}

// countStored sends some ids again, and compares the topics with what they should hold.
func (r *twinRun) countStored(t *trial) error {
	if err := r.checkCodec(t.targets[0].topic, t.Codec); err != nil {
		return err
	}
	if t.pacer.behind {
		return nil // records may still be on their way
	}
	if _, err := t.pacer.send(job{count: repeats, patience: patience}); err != nil {
		return err
	}
	for i, target := range t.targets {
		want := warmUp*r.twins.rate + t.lines[i].Records
		if !target.hasRule() {
			want += repeats
		}
		got, err := r.stored(target.topic)
		if err != nil {
			return err
		}
		t.lines[i].Surplus = got - want
	}
	return nil
}

// checkCodec returns an error unless the topic's last batch has this codec.
func (r *twinRun) checkCodec(topic, codec string) error {
	reader, err := kgo.NewClient(kgo.SeedBrokers(r.cluster.Bootstrap()...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd().Relative(-1)))
	if err != nil {
		return err
	}
	defer reader.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	fetches := reader.PollRecords(ctx, 1)
	if err := fetches.Err(); err != nil {
		return err
	}
	if got := clients.Codecs[fetches.Records()[0].Attrs.CompressionType()]; got != codec {
		return fmt.Errorf("the twin has used the codec %s", got)
	}
	return nil
}

func (t *target) cpu() time.Duration {
	if t.gate == nil {
		return 0
	}
	return t.gate.cpu()
}
