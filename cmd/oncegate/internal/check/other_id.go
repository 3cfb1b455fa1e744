package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/restore"
)

// This file counts what a wrong id has left behind, however long ago. If its compared parts were equal, it is no conflict.

// history is what all dead letters of a rule show.
type history struct {
	letters           *audit.Topic
	byOtherID         map[string]*extent // by topic: those that were skipped under another identity
	marked, decisions int
}

// readHistory reads all letters of rule n. After an error, it returns what it has seen.
func (c *checker) readHistory(ctx context.Context, n int) (h *history, err error) {
	rule := &c.plan.Rules[n]
	h = &history{byOtherID: make(map[string]*extent)}
	h.letters, err = audit.OpenTopic(ctx, c.client, rule.DeadLetter, audit.Selection{})
	if err != nil {
		return h, err
	}
	for e, err := range h.letters.Entries(ctx) {
		if err != nil {
			return h, err
		}
		record := e.Record()
		if _, ok := deadletter.UnwrapDecision(record); ok {
			h.decisions++
		}
		l, ok := deadletter.Unwrap(record)
		if !ok || c.plan.Rules.Index(l.Topic) != n {
			continue
		}
		if l.Differs {
			h.marked++
		}
		if _, by, _ := strings.Cut(l.Rule, " "); by != rule.Identity() {
			h.byOtherID[l.Topic] = cmp.Or(h.byOtherID[l.Topic], new(extent))
			h.byOtherID[l.Topic].add(&l, e.Timestamp)
		}
	}
	return h, ctx.Err()
}

// errTooMany keeps the memory low, since the check may run in Oncegate's container.
var errTooMany = errors.New("they are too many")

// newJob returns a job that writes nothing, without its topics.
func (c *checker) newJob(rule *config.KeyRule, topic string) *restore.Job {
	job := &restore.Job{Send: func([]deadletter.Message) error { return nil }}
	job.By = &records.Identity{By: records.ByParts, Parts: rule.Identity(), Topic: topic, Registry: c.plan.Registry, Deliveries: rule.Deliveries}
	job.Follow(*rule)
	return job
}

// readDecisions makes a job obey the decisions, if there are any.
func (h *history) readDecisions(ctx context.Context, job *restore.Job) error {
	switch {
	case h.decisions == 0:
		return nil
	case max(h.decisions, h.marked) > smallTopic: // not their sum, or a repair would make them too many
		return errTooMany
	}
	return job.ReadDecisions(ctx)
}

// checkOtherIDs warns of the messages that rule n has skipped under an earlier identity.
func (c *checker) checkOtherIDs(ctx context.Context, n int) *history {
	rule := &c.plan.Rules[n]
	h, err := c.readHistory(ctx, n)
	if err != nil {
		c.noteUnread(rule, err)
	}
	for _, name := range slices.Sorted(maps.Keys(h.byOtherID)) {
		if !c.hasTopic(name) {
			continue
		}
		what := "messages of " + name + " that were skipped under another identity"
		id := printable.Text(rule.Identity())
		do := "if that was a wrong id, begin with " + c.plan.Commands.Missing(rule, name, "").Quoted() + "; docs/skipped.md#a-wrong-id has the steps"
		r, err := c.compareOtherIDs(ctx, rule, name, h)
		missing := r.Restored - r.WithoutID
		unknown := r.WithoutID + r.Outdated + r.TooOld + r.Untraceable + r.Misplaced + r.Lost
		switch {
		case errors.Is(err, restore.ErrNoIDs):
			unknown = h.byOtherID[name].count
		case err != nil:
			c.warnOfMissing(fmt.Sprintf("%s: %d; they were not compared with the topic: %s", what, h.byOtherID[name].count, whyUnread(err)), do)
		case missing > 0:
			c.warnOfMissing(fmt.Sprintf("%s, and whose %s it lacks: %d", what, id, missing), do)
		}
		if r.Outdated > 0 {
			do = "restore leaves out the " + fmt.Sprint(r.Outdated) + " whose record key may have a later value; if consumers lack one, send it again. For the others: " + do
		}
		if unknown > 0 { // no alarm, since each true repeat outlives its original in the end
			c.warnOfUnseen(fmt.Sprintf("%s, and that lack %s, are outdated, or are too old to compare: %d", what, id, unknown), do)
		}
	}
	return h
}

// compareOtherIDs does a dry run of restore --by.
func (c *checker) compareOtherIDs(ctx context.Context, rule *config.KeyRule, topic string, h *history) (none restore.Result, err error) {
	if h.byOtherID[topic].count > smallTopic {
		return none, errTooMany
	}
	job := c.newJob(rule, topic)
	job.Letters, job.Now, job.OnlyOtherIdentity = h.letters, time.Now(), true
	job.Topic, err = c.openExtent(ctx, topic, *h.byOtherID[topic], job.Window)
	if err != nil {
		return none, err
	}
	if err := h.readDecisions(ctx, job); err != nil {
		return none, err
	}
	return job.Run(ctx)
}
