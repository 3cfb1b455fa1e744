package auditing

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
)

// This file has restore --letter and --close-stored.

func (f *restoreFlags) decides() bool { return f.letters != nil || f.closeStored }

// mode returns the flag that needs the rule's comparison, or nothing.
func (f *restoreFlags) mode() string {
	switch {
	case f.letters != nil:
		return "--letter"
	case f.closeStored:
		return "--close-stored"
	case f.conflicts:
		return "--conflicts"
	}
	return ""
}

// checkDeciding allows --conflicts beside these flags, since people edit the command of the dry run.
func (f *restoreFlags) checkDeciding(set *flag.FlagSet) error {
	switch {
	case set.NArg() > 0 && f.letters != nil:
		return fmt.Errorf("%w; join several dead letters by commas, as in --letter 0/1,0/4", setup.RefuseExtraArguments(set))
	case f.dismiss && f.reopen:
		return errors.New("--dismiss and --reopen exclude each other")
	case (f.dismiss || f.reopen) && f.letters == nil:
		return errors.New("--dismiss and --reopen need --letter; --conflicts --dry-run and 'oncegate find' show the places of dead letters")
	case f.letters != nil && f.closeStored:
		return errors.New("--letter and --close-stored exclude each other")
	case f.decides() && (f.by != nil || f.all || f.ids != nil || !f.since.IsZero()):
		return fmt.Errorf("%s excludes --by, --all, --id and --since", f.mode())
	}
	return nil
}

// outcome returns the decision, and its name in a sentence.
func (f *restoreFlags) outcome() (deadletter.Outcome, string) {
	switch {
	case f.dismiss:
		return deadletter.Dismissed, "dismissed"
	case f.reopen:
		return deadletter.Reopened, "reopened"
	}
	return deadletter.Stored, "put back"
}

// decide carries the decision out, and prints what became of each conflict.
func (f *restoreFlags) decide(ctx context.Context, s *restoreSession, stdout io.Writer) (isUnsure bool, err error) {
	outcome, verb := f.outcome()
	stores := f.letters != nil && outcome == deadletter.Stored
	spans, err := s.survey.Request().Resolve(f.letters, f.namedLetters)
	if err != nil {
		return false, err
	}
	var listener restore.Listener
	var writer restore.Writer
	if f.dryRun {
		listener.Show = func(c *restore.Conflict) error { return f.printConflict(ctx, &s.printer, c) }
	} else if writer, err = f.openWriter(ctx, s, stores); err != nil {
		return false, err
	}
	done, err := s.survey.Plan(ctx, spans, outcome, listener)
	if err == nil && !f.dryRun {
		err = writer.CarryOut(ctx, done)
	}
	if err != nil {
		return false, err
	}
	f.printUnread(stdout, done.Unread)
	for _, c := range done.Named {
		about, err := s.printer.Summary(ctx, &c.Record)
		if err != nil {
			return false, err
		}
		result := f.would(verb)
		if c.Obstacle != "" {
			result = "it " + string(c.Obstacle)
		} else if stores && !c.HasOriginal {
			result += "; without its original, only its mark says that it is a conflict"
		}
		fmt.Fprintf(stdout, "dead letter %v (%s): %s\n", c.Address, about, result)
	}
	if stores {
		fmt.Fprintf(stdout, "%s into %s: %d\n", f.would(verb), f.topic, done.Restored)
	}
	if done.Passed > 0 {
		fmt.Fprintf(stdout, "passed over, since they are no conflicts: %d\n", done.Passed)
	}
	f.printOpen(stdout, done.Closed, s.survey.Open())
	return done.IsUnsure, nil
}

// openWriter fails before anything is read if a decision could not be carried out. stores says that messages are put back.
func (f *restoreFlags) openWriter(ctx context.Context, s *restoreSession, stores bool) (w restore.Writer, err error) {
	if stores && leadsToOncegate(ctx, s.up) {
		return w, errors.New("--brokers names an Oncegate, whose rule would skip the messages again: name Kafka's own brokers")
	}
	w.Survey, w.Decisions = s.survey, make(map[string]restore.Send)
	for _, name := range s.survey.Request().Letters.Names() {
		if err == nil {
			w.Decisions[name], err = s.sender(ctx, name)
		}
	}
	if err == nil && stores {
		w.Messages, err = s.sender(ctx, f.topic)
	}
	if err != nil {
		return w, fmt.Errorf("%w; nothing was written", err)
	}
	return w, nil
}
