package main

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/deadletter"
)

// deadLetterWatch says what is wrong with the dead-letter topics before the first repeat comes: at the start, and
// when the rules change.
type deadLetterWatch struct {
	kafka deadletter.Kafka
	page  *telemetry.Warnings
	log   *zap.Logger
	next  chan []string // the topics of the newest rules
	fatal sync.Map      // by topic: why no dead letter can be written there
}

// lookAgain is how soon a topic is looked at again that has a problem, or of which Kafka has told nothing.
const lookAgain = 10 * time.Second

// watchDeadLetters returns a watch that runs until ctx ends.
func watchDeadLetters(ctx context.Context, kafka deadletter.Kafka, page *telemetry.Warnings, log *zap.Logger) *deadLetterWatch {
	w := &deadLetterWatch{kafka: kafka, page: page, log: log, next: make(chan []string, 1)}
	go w.run(ctx)
	return w
}

// follow names the rules that hold from now on. Only one goroutine may call it at a time.
func (w *deadLetterWatch) follow(rules config.KeyRules) {
	var topics []string
	for _, r := range rules {
		if r.DeadLetter != "" && !slices.Contains(topics, r.DeadLetter) {
			topics = append(topics, r.DeadLetter)
		}
	}
	select {
	case <-w.next:
	default:
	}
	w.next <- topics
}

func (w *deadLetterWatch) run(ctx context.Context) {
	var open []string // the topics that are not known to be fit
	for {
		var again <-chan time.Time
		if len(open) > 0 {
			again = time.After(lookAgain)
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case topics := <-w.next:
			for _, old := range open {
				if !slices.Contains(topics, old) {
					w.page.End(causeOfDeadLetters(old))
					w.fatal.Delete(old)
				}
			}
			open = topics
		}
		open = slices.DeleteFunc(open, func(topic string) bool { return w.isFit(ctx, topic) })
	}
}

// problems says which dead-letter topics can't be written.
func (w *deadLetterWatch) problems() (all []string) {
	for _, why := range w.fatal.Range {
		all = append(all, "with enforce, batches with repeats get errors: "+why.(string))
	}
	slices.Sort(all)
	return all
}

func causeOfDeadLetters(topic string) string { return "dead letters in " + topic }

// isFit looks at a topic, and shows or ends its warning.
func (w *deadLetterWatch) isFit(ctx context.Context, topic string) bool {
	problems, err := w.kafka.Check(ctx, topic)
	if err != nil { // others report that Kafka can't be reached
		return false
	}
	if len(problems) > 0 && problems[0].Fatal {
		w.fatal.Store(topic, problems[0].Error())
	} else {
		w.fatal.Delete(topic)
	}
	if len(problems) == 0 {
		w.page.End(causeOfDeadLetters(topic))
		return true
	}
	p := problems[0]
	shown := telemetry.Warning{What: "a rule's dead-letter topic needs attention", Remedy: p.Remedy, Detail: p.What}
	if p.Fatal {
		shown.What = "a rule's dead letters can't be written, so with enforce its repeats get retriable errors"
	}
	warn(w.page, w.log, causeOfDeadLetters(topic), shown)
	return false
}
