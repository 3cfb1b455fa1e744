package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kafka"
	"github.com/oncegate/oncegate/test/redis"
)

// alone is the subject that goes straight to Kafka: the twin.
const alone = "Kafka alone"

// twinChoices are the flags of the workloads that measure beside a twin.
type twinChoices struct {
	libraries, distances, codecs, rules string
	storeAway                           time.Duration
	together, rate                      int
	hot                                 bool
}

func (c *twinChoices) define(flags *flag.FlagSet, libraries, distances, codecs string) {
	flags.StringVar(&c.libraries, "libraries", libraries, "some of librdkafka,kafkajs,sarama,Java")
	flags.StringVar(&c.distances, "distances", distances, "round trips to Kafka, in milliseconds")
	flags.StringVar(&c.codecs, "codecs", codecs, "some of none,gzip,lz4")
	flags.StringVar(&c.rules, "rules", "none,memory,store", "the Oncegates beside each twin: without a rule, with ids in memory, with ids in a store")
	flags.DurationVar(&c.storeAway, "store-away", 5*time.Millisecond, "round trip to the store")
}

// cell is a situation in which a twin is compared with Oncegates.
type cell struct {
	Library string `json:"library"`
	Away    int    `json:"kafka_away_ms"`
	Codec   string `json:"codec"`
}

func (c cell) String() string { return fmt.Sprintf("%s, %d ms, %s", c.Library, c.Away, c.Codec) }

// cells returns all chosen cells. Neighbours differ in library and in distance, so that the heavy
// ones don't run side by side.
func (c *twinChoices) cells() (all []cell, err error) {
	libraries, errLibraries := pick("-libraries", c.libraries, librdkafka, kafkajs, sarama, java)
	codecs, errCodecs := pick("-codecs", c.codecs, "none", "gzip", "lz4")
	if err := errors.Join(errLibraries, errCodecs); err != nil {
		return nil, err
	}
	var distances []int
	for word := range strings.SplitSeq(c.distances, ",") {
		ms, err := strconv.Atoi(word)
		if err != nil || ms < 0 || slices.Contains(distances, ms) {
			return nil, fmt.Errorf("-distances: %q is no number of milliseconds, or given twice", word)
		}
		distances = append(distances, ms)
	}
	for _, codec := range codecs {
		for shift := range distances {
			for i, library := range libraries {
				all = append(all, cell{library, distances[(shift+i)%len(distances)], codec})
			}
		}
	}
	return all, nil
}

// subjects returns the twin, and the chosen Oncegates.
func (c *twinChoices) subjects() ([]string, error) {
	rules, err := pick("-rules", c.rules, "none", "memory", "store")
	all := []string{alone}
	for _, rule := range rules {
		all = append(all, map[string]string{"none": noRule, "memory": inMemory, "store": inStore}[rule])
	}
	return all, err
}

// pick returns the known names that a flag lists, in any case.
func pick(flag, list string, known ...string) (chosen []string, err error) {
	for word := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(known, func(name string) bool { return strings.EqualFold(name, word) })
		if i < 0 || slices.Contains(chosen, known[i]) {
			return nil, fmt.Errorf("%s: %q is none of %s, or given twice", flag, word, strings.Join(known, ","))
		}
		chosen = append(chosen, known[i])
	}
	return chosen, nil
}

// twinRun holds what the cells of a run share: one broker at several distances, a store, and the
// clients' processes.
type twinRun struct {
	costRun
	cells    []cell
	names    []string // of the subjects; the twin is first
	ways     map[int]*way
	store    string // its address
	idle     map[string][]*pacer
	closings []func()
}

// way leads to the broker.
type way struct {
	kafka.Distance
	addr string
}

// withTwins starts Kafka and the store, and calls measure.
func (b *bench) withTwins(measure func(*twinRun) error) error {
	r := &twinRun{costRun: costRun{bench: b}, ways: make(map[int]*way), idle: make(map[string][]*pacer)}
	var errCells, errNames error
	r.cells, errCells = b.twins.cells()
	r.names, errNames = b.twins.subjects()
	if err := errors.Join(errCells, errNames); err != nil {
		return err
	}
	defer func() {
		for _, end := range r.closings {
			end()
		}
	}()
	if _, err := b.ownBinary(); err != nil {
		return err
	}
	if err := r.startKafka(); err != nil {
		return err
	}
	if slices.Contains(r.names, inStore) {
		if err := r.startFarStore(); err != nil {
			return err
		}
	}
	return measure(r)
}

// startKafka starts a broker with a listener for each distance.
func (r *twinRun) startKafka() (err error) {
	listener := func(away int) string { return fmt.Sprint("AWAY", away) }
	options := kafka.Options{Version: kafka.V44, Brokers: 1, Steady: true, Optimised: r.twins.hot}
	for _, c := range r.cells {
		if r.ways[c.Away] == nil {
			r.ways[c.Away] = &way{}
			options.Relayed = append(options.Relayed, listener(c.Away))
		}
	}
	if r.cluster, err = kafka.Run(options); err != nil {
		return err
	}
	r.closings = append(r.closings, r.stopKafka)
	for away, w := range r.ways {
		w.Set(time.Duration(away) * time.Millisecond)
		if w.addr, err = w.Serve(r.cluster.Broker(1).Port(listener(away))); err != nil {
			return err
		}
		r.closings = append(r.closings, w.Close)
	}
	return r.createTopic(null.Topic, 1) // it shows that an Oncegate is ready
}

func (r *twinRun) startFarStore() error {
	store, err := r.startStore()
	if err != nil {
		return err
	}
	// The exact sleep of distance blocks a thread, which would hold up the ways to Kafka.
	l, err := redis.Relay(store.addr, func(p redis.Piece) {
		if !p.Answer {
			time.Sleep(r.twins.storeAway - time.Since(p.Read))
		}
	})
	if err != nil {
		return err
	}
	r.store = l.Addr().String()
	r.closings = append(r.closings, func() { l.Close() })
	return nil
}

// target is a subject with a topic.
type target struct {
	subject, addr, topic string
	gate                 *program // nil for the twin
}

func (t *target) String() string { return t.addr + "/" + t.topic }

func (t *target) hasRule() bool { return t.subject == inMemory || t.subject == inStore }

// startTarget starts a subject's Oncegate, but doesn't wait for it.
func (r *twinRun) startTarget(c cell, subject, topic string) (t *target, err error) {
	t = &target{subject: subject, addr: r.ways[c.Away].addr, topic: topic}
	if subject == alone {
		return t, nil
	}
	var settings []string
	if t.hasRule() {
		settings = append(settings, "IDEMPOTENCY_KEYS="+topic+" header:id enforce")
	}
	if subject == inStore {
		settings = append(settings, "IDEMPOTENCY_STORE=redis://"+r.store)
	}
	if r.profiles != "" {
		if err := os.MkdirAll(r.profiles, 0o755); err != nil {
			return nil, err
		}
		name := strings.NewReplacer(", ", "-", " ", "-").Replace(fmt.Sprint(c, " ", subject, " ", topic))
		settings = append(settings, "BENCH_PROFILE="+filepath.Join(r.profiles, name+".pprof"))
	}
	if t.gate, t.addr, err = startOncegate(r.bench, r.binary, t.addr, settings...); err != nil {
		return nil, err
	}
	r.programs = append(r.programs, t.gate)
	return t, nil
}

// ready waits until clients can use the target.
func (t *target) ready() error {
	if t.gate == nil {
		return nil
	}
	return t.gate.ready(t.addr, null.Topic)
}

// endTarget writes the profile of a target's Oncegate, and ends it.
func (r *twinRun) endTarget(t *target) (err error) {
	if t.gate == nil {
		return nil
	}
	if r.profiles != "" {
		err = t.gate.endProfile()
	}
	t.gate.end()
	return err
}

// takePacer returns a pacer without producers. It prefers one that is warm already.
func (r *twinRun) takePacer(library string) (*pacer, error) {
	idle := r.idle[library]
	if len(idle) == 0 {
		return r.startPacer(library)
	}
	r.idle[library] = idle[1:]
	return idle[0], nil
}

// releasePacer closes a pacer's producers.
func (r *twinRun) releasePacer(library string, p *pacer) {
	if p.behind || p.open("none") != nil {
		p.client.end()
		return
	}
	r.idle[library] = append(r.idle[library], p)
}
