package auditing

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/audit/restore"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/printable"
)

// This file has what oncegate restore prints.

func (f *restoreFlags) warnOfRepeats(stderr io.Writer, count int) {
	f.repeats = count
	fmt.Fprintf(stderr, "oncegate restore: warning: --by %s puts back %d messages that the rule has found equal to another one. "+
		"If they are repeats, they are then stored twice. To see only the messages that differ, %s.\n", f.by, count, f.conflictsAdvice())
}

// listTooOld returns a function that prints a letter with the id by which --id can name it.
func (f *restoreFlags) listTooOld(ctx context.Context, registry *identity.Registry, stdout io.Writer) (func(*restore.Letter) error, error) {
	ids, err := idtext.NewReader(f.identity().Parts(), f.topic, registry)
	if err != nil {
		return nil, err
	}
	return func(l *restore.Letter) error {
		id, err := ids.Readable(ctx, &l.Record)
		if err != nil {
			return err
		}
		kind := "repeat"
		if l.Differs {
			kind = "conflict"
		}
		_, err = fmt.Fprintf(stdout, "too old: %s %s, dead letter %v of %s, taken for a %s\n", f.identity(), idtext.Shown(id), l.At, idtext.Shown(idtext.Time(l.Time)), kind)
		return err
	}, nil
}

// printDoubts prints why messages may still be missing.
func (f *restoreFlags) printDoubts(stdout io.Writer, r restore.Result) {
	doubt := func(n int64, format string, args ...any) {
		if n > 0 {
			fmt.Fprintf(stdout, "Messages may still be missing: %d %s.\n", n, fmt.Sprintf(format, args...))
		}
	}
	doubt(int64(r.Undecided), "dead letters differ from the stored message with their id, and --by %s is the identity of the rule that left them out. "+
		"If their senders have used an id twice, %s. If the rule is wrong, name the right id; 'oncegate audit --topic %s --suggest' looks for one",
		f.by, f.conflictsAdvice(), f.topic)
	doubt(int64(r.Orphaned-r.Harmless), "dead letters stay out, since the topic may no longer have their original, or the two can't be compared. "+
		"The header oncegate-left-out-differs is true in %d of them; those were taken for conflicts, and the others for repeats. "+
		"If the rule had another identity then, use --by with --dry-run. To leave old ones aside, add --since", r.Noted)
	doubt(int64(r.TooOld), "dead letters stay out, since they are older than the window, and the topic may no longer have their original. "+
		"Those that were taken for repeats have been stored before, unless the rule was wrong")
	doubt(int64(r.Untraceable), "dead letters stay out, since their partition no longer reaches back to them. An earlier run may have put them back")
	f.adviseOnOldLetters(stdout, r)
	doubt(int64(r.Lost), "dead letters have no original, since the topic's log has gone back, or the topic was created again")
	f.adviseOnLostOriginals(stdout, r)
	for _, id := range r.NoLetter {
		fmt.Fprintf(stdout, "No dead letter%s has the id %s. 'oncegate find' tells whether the topic has it.\n", f.sinceText(), idtext.Shown(&id))
		fmt.Fprint(stdout, idtext.Doubts(id, r.Similar[id]))
	}
	if len(r.Unseen) > 0 {
		which := "No message"
		if f.ids != nil {
			which += " with such an id"
		}
		fmt.Fprintf(stdout, "%s has %s, so no conflict shows there. If the name is wrong, correct compare=.\n", which, printable.Text(strings.Join(r.Unseen, " or ")))
	}
	doubt(int64(r.Different-r.Undecided), "dead letters differ from the stored message with their id. If they are repeats with a change, such as a new time, all is well; otherwise --by %s is not their id", f.by)
	doubt(int64(r.Outdated), "dead letters stay out, since the compacted topic may have newer values; compare them yourself%s", f.asIfCompacted())
	const deleted = "messages of %s were deleted by Kafka, and can't be put back"
	switch {
	case len(r.NoLetter) > 0, f.ids == nil && f.since.IsZero() && !f.conflicts:
		doubt(r.Deleted, deleted, f.deadLetter)
	case f.ids == nil && r.Deleted > 0: // each dead-letter topic loses its start in the end, so a routine run gives no alarm
		fmt.Fprintf(stdout, "Not looked at: the oldest %d "+deleted+".\n", r.Deleted, f.deadLetter)
	}
}

func (f *restoreFlags) printCounts(stdout io.Writer, r restore.Result) {
	verb := "put back"
	if f.dryRun {
		verb = "would be put back"
	}
	fmt.Fprintf(stdout, "%s into %s: %d\n", verb, f.topic, r.Restored)
	line := func(text string, n int) {
		if n > 0 {
			fmt.Fprintf(stdout, "%s: %d\n", text, n)
		}
	}
	line("of these without an id, which another run would put back again", r.WithoutID)
	if f.conflicts {
		line("skipped, since they equal a message with their id", r.Known)
	} else {
		line("skipped, since their id is stored", r.Known)
	}
	line("of these with an equal number in another form, such as 12.5 and 12.50, which only the proxy counts as a conflict", r.Respelt)
	line("of these sent after a restored message with their record key (if they were part of a replay, check that key)", r.Overtaken)
	line("skipped, since the topic is compacted and their record key may have a later message", r.Outdated)
	line("skipped, although Kafka has lost their original", r.Lost)
	line("skipped as too old to compare, since their original may be gone", r.Orphaned+r.TooOld)
	line("of these taken for true repeats when they were skipped", r.Harmless)
	line("skipped as too old to tell whether they were put back", r.Untraceable)
	line("skipped, since "+f.topic+" does not have their partition", r.Misplaced)
	line("not selected by --id or --since", r.Unselected)
	line("other messages in "+f.deadLetter, r.Foreign)
}

// asIfCompacted returns a remark if the topic may count as compacted only because of its rule.
func (f *restoreFlags) asIfCompacted() string {
	if f.rule != nil && f.rule.precaution {
		return " (with precaution=on, any topic counts as compacted)"
	}
	return ""
}

func (f *restoreFlags) sinceText() string {
	if f.since.IsZero() {
		return ""
	}
	return " since " + f.sinceInUTC()
}
