package auditing

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/printable"
)

// This file has oncegate conflicts --purge.

// FindCount returns nil if a running Oncegate keeps the count of open conflicts with a name. Otherwise it says where it has looked.
type FindCount func(ctx context.Context, name string) error

func (run *conflictsRun) runPurge(ctx context.Context, stdout io.Writer, findCount FindCount) error {
	t, err := run.purgeTarget()
	if err != nil {
		return err
	}
	if run.survey, err = run.openSurvey(ctx, t); err != nil {
		return err
	}
	if run.survey == nil {
		fmt.Fprintf(stdout, "Nothing to erase: the topic %s does not exist.\n", t.deadLetter)
		return nil
	}
	if err := run.checkRule(ctx, findCount); err != nil {
		return err
	}
	plan, err := run.survey.PlanPurge(ctx)
	if err != nil {
		return err
	}
	writer, err := run.openPurger(ctx, plan)
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	if !run.dryRun {
		err = writer.Purge(ctx, plan, func(end audit.Address) error { return run.deleteBefore(ctx, end) })
	}
	if err != nil {
		return fmt.Errorf("%w\nNo undecided message is lost, but some may be there twice until the next purge", err)
	}
	run.printPurge(stdout, plan)
	return nil
}

func (run *conflictsRun) purgeTarget() (*target, error) {
	targets, own := run.targets(run.topic), match.OwnLetters(run.topic)
	switch {
	case targets == nil:
		return nil, fmt.Errorf("the rule for %s has conflict=drop, so no Oncegate counts its conflicts; delete the topic %s if you need none of them", printable.Text(run.topic), own)
	case targets[0].deadLetter != own && targets[0].deadLetter != match.FormerLetters(run.topic):
		return nil, fmt.Errorf("--purge erases only from Oncegate's own topics. %s is yours, so its retention deletes its messages. "+
			"For conflicts from before the rule had dead-letter=, add --dead-letter %s", printable.Text(targets[0].deadLetter), own)
	}
	return targets[0], nil
}

// checkRule fails unless a running Oncegate has the rule of this shell. Under another rule, more could count as decided.
func (run *conflictsRun) checkRule(ctx context.Context, findCount FindCount) error {
	cluster, err := kadm.NewClient(run.client).BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	req := run.survey.Request()
	rule := *req.Inbox
	rule.DeadLetter, rule.Letters = match.OwnLetters(run.topic), req.Letters.Names()
	if err := findCount(ctx, rule.CountName(cluster.Cluster)); err != nil {
		return fmt.Errorf("no running Oncegate is known to have this rule for %s: %w.\nUnder another rule, an open conflict could count as decided. "+
			"Run the command with Oncegate's own settings, where it runs; nothing was changed", printable.Text(run.topic), err)
	}
	return nil
}

// openPurger fails before anything is written if the user lacks a right. A deletion up to the start of a log deletes nothing.
func (run *conflictsRun) openPurger(ctx context.Context, plan *restore.Purge) (w restore.Writer, err error) {
	w.Survey, w.Decisions = run.survey, make(map[string]restore.Send)
	letters := run.survey.Request().Letters
	for _, start := range plan.Starts(letters) {
		if err := run.deleteBefore(ctx, start); err != nil {
			return w, err
		}
		if name := cmp.Or(start.Topic, letters.Name); plan.Moved > 0 && w.Decisions[name] == nil {
			if w.Decisions[name], err = run.sender(ctx, name); err != nil {
				return w, err
			}
		}
	}
	return w, nil
}

func (run *conflictsRun) deleteBefore(ctx context.Context, end audit.Address) error {
	topic := cmp.Or(end.Topic, run.survey.Request().Letters.Name)
	var offsets kadm.Offsets
	offsets.AddOffset(topic, end.Partition, end.Offset, -1)
	results, err := kadm.NewClient(run.client).DeleteRecords(ctx, offsets)
	switch err = cmp.Or(err, results.Error()); {
	case kafkaerr.Is(err, sarama.ErrTopicAuthorizationFailed):
		return fmt.Errorf("the user may not delete from %s; give it DELETE on that topic", topic)
	case err != nil:
		return fmt.Errorf("deleting from %s: %w", topic, err)
	}
	return nil
}

func (run *conflictsRun) printPurge(stdout io.Writer, p *restore.Purge) {
	would := ""
	if run.dryRun {
		would = "would be "
	}
	fmt.Fprintf(stdout, "decided conflicts that %s from %s: %d\n", cmp.Or(would, "were ")+"erased", run.survey.Request().Letters.Name, p.Erased)
	line := func(text string, n int) {
		if n > 0 {
			fmt.Fprintf(stdout, "%s: %d\n", text, n)
		}
	}
	line("open conflicts, which stay", p.Open)
	line("decided conflicts that stay, since their decisions still stop retries", p.Recent)
	if p.Recent > 0 {
		fmt.Fprintf(stdout, "  The first can be erased after %s, and all after %s.\n", *idtext.Time(p.RecentFrom), *idtext.Time(p.RecentUntil))
	}
	line("conflicts that stay, since they were put back, but the topic lacks them; 'oncegate restore --conflicts --dry-run' shows them", p.Lost)
	line("repeats that stay, since they may be the only copies of their messages", p.Repeats)
	line("messages that stay, since Oncegate can't read them", p.Unknown)
	line("messages that "+cmp.Or(would, "were ")+"written again, at new places", p.Moved)
}
