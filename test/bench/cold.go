package main

import (
	"errors"
	"fmt"
	"time"
)

const (
	cold = "cold"

	fewPartitions  = 100
	manyPartitions = 1000
	// perPartition is the number of records for each partition. Their keys reach 99% of the partitions.
	perPartition = 5
	coldPatience = time.Minute
)

// runCold measures the first messages of a new producer through a new Oncegate, to a topic with many
// partitions. The subjects take turns.
func (b *bench) runCold() error {
	return b.withTwins(func(r *twinRun) error {
		for _, partitions := range []int{fewPartitions, manyPartitions} {
			topic := &coldTopic{name: fmt.Sprint("cold-", partitions), partitions: partitions}
			if err := r.createTopic(topic.name, int32(partitions)); err != nil {
				return err
			}
			for _, c := range r.cells {
				if err := r.measureCold(c, topic); err != nil {
					return fmt.Errorf("%v, %d partitions: %w", c, partitions, err)
				}
			}
		}
		fmt.Fprintln(b.out)
		return writeColdDetails(b.out, map[string]*lines{cold: &r.got})
	})
}

// coldTopic is shared by all subjects.
type coldTopic struct {
	name       string
	partitions int
	next       int // the first id that it has not got yet
}

func (r *twinRun) measureCold(c cell, topic *coldTopic) error {
	for range 2 { // the broker opens each log, and the client's process gets warm
		if _, err := r.burst(c, alone, topic); err != nil {
			return err
		}
	}
	for round := range r.rounds {
		for i := range r.names {
			subject := r.names[(round+i)%len(r.names)] // they take turns to go first
			l, err := r.burst(c, subject, topic)
			if err != nil {
				return fmt.Errorf("%s: %w", subject, err)
			}
			l.Round = round
			r.got.colds = append(r.got.colds, l)
			if err := r.json.Encode(l); err != nil {
				return err
			}
		}
	}
	return nil
}

// burst starts a subject and a producer, and gives it all records at once.
func (r *twinRun) burst(c cell, subject string, topic *coldTopic) (l coldLine, err error) {
	t, err := r.startTarget(c, subject, topic.name)
	if err != nil {
		return l, err
	}
	defer func() { err = errors.Join(err, r.endTarget(t)) }()
	p, err := r.takePacer(c.Library)
	if err != nil {
		return l, err
	}
	defer r.releasePacer(c.Library, p)
	r.ways[c.Away].Take()
	if err := t.ready(); err != nil {
		return l, err
	}
	if err := p.open(c.Codec, t.String()); err != nil {
		return l, err
	}
	j := job{first: topic.next, count: perPartition * topic.partitions, patience: coldPatience}
	topic.next += j.count
	all, err := p.send(j)
	if err != nil {
		return l, err
	}
	traffic := r.ways[c.Away].Take()
	l = coldLine{
		Workload: cold, cell: c, Subject: subject, Partitions: topic.partitions, Failed: all[0].failed,
		Wait: percentilesOf(all[0].ms), MetadataBytes: traffic.MetadataBytes, Questions: traffic.Requests,
	}
	if t.hasRule() && l.Failed == 0 {
		return l, r.checkRule(p, t, j.first)
	}
	return l, nil
}

// checkRule sends known ids again, and returns an error if the topic grows.
func (r *twinRun) checkRule(p *pacer, t *target, first int) error {
	before, errBefore := r.stored(t.topic)
	_, errSend := p.send(job{first: first, count: repeats, patience: coldPatience})
	after, errAfter := r.stored(t.topic)
	if err := errors.Join(errBefore, errSend, errAfter); err != nil || after == before {
		return err
	}
	return fmt.Errorf("the rule is not in force: %d of %d known ids were stored again", after-before, repeats)
}
