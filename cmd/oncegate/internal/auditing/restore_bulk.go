package auditing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// This file keeps --conflicts from putting back what may be repeats. A second charge can't be taken out of Kafka.

// mayPutBackAll reports whether somebody has said what makes two messages different: by the rule, or by naming their ids.
func (f *restoreFlags) mayPutBackAll() bool {
	return f.ids != nil || f.rule.Comparison() != identity.Comparison{}
}

// preview counts what --conflicts would put back.
func preview(ctx context.Context, survey *restore.Survey, isFinal bool) (result restore.Result, o restore.Overview, err error) {
	req := survey.Request()
	req.IsFinal = isFinal
	result, err = survey.With(req).Count(ctx, restore.Listener{
		BeforeShow: func(all restore.Overview) { o = all },
		Show:       func(*restore.Conflict) error { return nil },
	})
	return result, o, err
}

// refuseBulk does a run of --conflicts that must put nothing back. It fails unless there is nothing.
func (f *restoreFlags) refuseBulk(ctx context.Context, survey *restore.Survey) (result restore.Result, err error) {
	for _, isFinal := range []bool{false, true} { // a refusal need not wait for the reading of the whole topic
		var o restore.Overview
		result, o, err = preview(ctx, survey, isFinal)
		if err != nil {
			return restore.Result{}, err
		}
		if result.Restored > 0 {
			return restore.Result{}, f.refusal(&o, fmt.Sprintf("the rule for %s has neither ignore= nor compare=, so it does not say what makes two messages different", f.topic))
		}
	}
	return result, nil
}

// refuseRetimed fails if a conflict differs only in a time, unless the user has chosen the fields that count.
func (f *restoreFlags) refuseRetimed(ctx context.Context, survey *restore.Survey) error {
	if !f.rule.Comparison().IsWhole() {
		return nil
	}
	_, o, err := preview(ctx, survey, false)
	if err != nil || o.Retimed() == 0 {
		return err
	}
	return f.refusal(&o, fmt.Sprintf("%d conflicts differ from their originals only in times and traces", o.Retimed()))
}

func (f *restoreFlags) refusal(o *restore.Overview, why string) error {
	var b strings.Builder
	fmt.Fprintf(&b, "--conflicts has put nothing back: %s. These may be repeats. Look at each group, and decide with --letter:\n", why)
	shown := 0
	printGroup := func(text string, letters restore.Places) {
		shown += len(letters)
		fmt.Fprintf(&b, "  %s\n", text)
		for topic, places := range letters.ByTopic() {
			fmt.Fprintf(&b, "    %s --letter %s --dry-run\n", f.commandIn(topic), places)
		}
	}
	for _, g := range o.Groups[:min(len(o.Groups), maxGroups)] {
		printGroup(g.String(), g.Letters)
	}
	if len(o.Uncompared) > 0 {
		printGroup(fmt.Sprintf("%d without an original to compare with", len(o.Uncompared)), o.Uncompared)
	}
	if shown < o.Waiting {
		fmt.Fprintf(&b, "  %d further conflicts follow once these are decided\n", o.Waiting-shown)
	}
	f.adviseOnRule(&b, o)
	return errors.New(strings.TrimSuffix(b.String(), "\n"))
}

// maxGroups is how many groups of conflicts are listed.
const maxGroups = 20

// adviseOnRule says how the rule can take some groups for repeats.
func (f *restoreFlags) adviseOnRule(out io.Writer, o *restore.Overview) {
	items := o.Differences().Advice(f.rule.Comparison(), "")
	printAdvice(out, items)
	if len(items) > 0 {
		fmt.Fprintf(out, "Change the rule in all Oncegates and in this shell. Then this closes the repeats, and stores no message:\n  %s --close-stored\n", f.restoreCommand())
	}
}

// printAdvice prints each item of fields.Groups.Advice as a sentence.
func printAdvice(out io.Writer, items []string) {
	for _, item := range items {
		fmt.Fprintf(out, "%s%s.\n", strings.ToUpper(item[:1]), item[1:])
	}
}
