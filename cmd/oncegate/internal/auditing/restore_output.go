package auditing

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/audit/export"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/printable"
)

// This file has what oncegate restore prints.

func (f *restoreFlags) warnOfRepeats(stderr io.Writer, count int) {
	f.repeats = count
	fmt.Fprintf(stderr, "oncegate restore: warning: --by %s puts back %d messages that the rule has found equal to another one. "+
		"If they are repeats, they are then stored twice. To see only the messages that differ, %s.\n", f.by, count, f.conflictsAdvice())
}

// maxChosen limits the list of what a dry run of --by would put back.
const maxChosen = 50

// listLetters returns the listener by which a dry run of --by names letters, with the id by which --id can choose them.
func (f *restoreFlags) listLetters(ctx context.Context, s *restoreSession, stdout io.Writer) (listener restore.Listener, err error) {
	ids, err := idtext.NewReader(f.identity().Parts(), f.topic, s.registry)
	describe := func(l *restore.Letter) (string, error) {
		id, err := ids.Readable(ctx, &l.Record)
		kind := "repeat"
		if l.IsFlagged {
			kind = "conflict"
		}
		return fmt.Sprintf("%s %s, dead letter %v of %s, taken for a %s", f.identity(), idtext.Shown(id), l.Address, idtext.Shown(idtext.Time(l.Time)), kind), err
	}
	listener.OnTooOld = func(l *restore.Letter) error {
		text, err := describe(l)
		if err == nil {
			_, err = fmt.Fprintln(stdout, "too old:", text)
		}
		return err
	}
	listener.OnChosen = func(l *restore.Letter) error {
		if len(f.chosen) == maxChosen {
			return nil
		}
		text, err := describe(l)
		f.chosen = append(f.chosen, text)
		return err
	}
	return listener, err
}

func (f *restoreFlags) printChosen(stdout io.Writer, r restore.Result) {
	if len(f.chosen) == 0 {
		return
	}
	fmt.Fprintf(stdout, "These are not in %s:\n  %s\n", f.topic, strings.Join(f.chosen, "\n  "))
	if more := r.Restored - len(f.chosen); more > 0 {
		fmt.Fprintf(stdout, "  and %d more\n", more)
	}
}

// printDoubts prints why messages may be missing.
func (f *restoreFlags) printDoubts(stdout io.Writer, r restore.Result) {
	doubt := func(n int64, format string, args ...any) {
		if n > 0 {
			fmt.Fprintf(stdout, "Messages may be missing: %d %s.\n", n, fmt.Sprintf(format, args...))
		}
	}
	doubt(int64(r.Undecided), "dead letters differ from the stored message with their id, and --by %s is the identity of the rule that skipped them. "+
		"If their senders have used an id twice, %s. If the rule is wrong, name the right id; %s looks for one",
		f.by, f.conflictsAdvice(), f.commands.Suggest(f.topic).Quoted())
	if f.dryRun && f.conflicts { // it has listed these, each with its own advice
		r.Orphaned -= r.Noted
		r.Noted, r.Untraceable, r.Outdated = 0, 0, 0
	}
	doubt(int64(r.Noted), "dead letters stay out that were taken for conflicts, since the topic has no original to compare them with")
	doubt(int64(r.Orphaned-r.Noted-r.Harmless), "dead letters stay out that were taken for repeats, since the topic has no original to compare them with. "+
		"They have been stored before, unless the rule had a wrong id")
	doubt(int64(r.TooOld), "dead letters stay out, since they are older than the window, and the topic may no longer have their original. "+
		"Those that were taken for repeats have been stored before, unless the rule was wrong")
	doubt(int64(r.Untraceable), "dead letters stay out, since their partition no longer reaches back to them. An earlier run may have put them back")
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
	case f.hasOnlyConflicts() && r.Deleted > 0: // nothing expires there, so this is no reason for an alarm
		fmt.Fprintf(stdout, "Not looked at: the oldest %d places of %s, which a purge or a person has deleted.\n", r.Deleted, f.deadLetter)
	case len(r.NoLetter) > 0, f.ids == nil && f.since.IsZero() && !f.conflicts:
		doubt(r.Deleted, deleted, f.deadLetter)
	case f.ids == nil && r.Deleted > 0: // each dead-letter topic loses its start in the end, so a routine run gives no alarm
		fmt.Fprintf(stdout, "Not looked at: the oldest %d "+deleted+".\n", r.Deleted, f.deadLetter)
	}
}

// printUnread warns that a dry run may take a conflict for missing that the topic has.
func (f *restoreFlags) printUnread(stdout io.Writer, u restore.Unread) {
	if f.dryRun && u.Offsets > 0 {
		fmt.Fprintf(stdout, "Not read: the oldest %d messages of %s, from before %s. One of them may equal a conflict. "+
			"A real run reads them before it puts a conflict back, or before --close-stored leaves one open.\n",
			u.Offsets, f.topic, idtext.Shown(idtext.Time(u.Before)))
	}
}

func (f *restoreFlags) printCounts(stdout io.Writer, r restore.Result) {
	fmt.Fprintf(stdout, "%s into %s: %d\n", f.would("put back"), f.topic, r.Restored)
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
	line("of these sent after a restored message with their record key (if they were part of a replay, check that key)", r.Overtaken)
	line("skipped, since the topic is compacted and their record key may have a later message", r.Outdated)
	line("skipped, since they were dismissed, or stored before", r.Settled)
	line("skipped, although Kafka has lost their original", r.Lost)
	line("not compared, since they were skipped under another identity", r.OtherID)
	line("skipped as too old to compare, since their original may be gone", r.Orphaned-r.OtherID+r.TooOld)
	line("of these taken for true repeats when they were skipped", r.Harmless)
	line("skipped as too old to tell whether they were put back", r.Untraceable)
	line("skipped, since "+f.topic+" does not have their partition", r.Misplaced)
	line("not selected by --id or --since", r.Unselected)
	line("other messages in "+f.deadLetter, r.Foreign)
}

// would returns a participle, or what a dry run says instead.
func (f *restoreFlags) would(done string) string {
	if f.dryRun {
		return "would be " + done
	}
	return done
}

func (f *restoreFlags) printConflict(ctx context.Context, printer *export.Conflicts, c *restore.Conflict) error {
	if err := printer.Print(ctx, &c.Record, c.Stored, c.Address, c.StoredAt); err != nil {
		return err
	}
	if len(c.DifferIn) > 0 {
		fmt.Fprintf(printer.Out, "  They differ in %s.\n", fields.Some(c.DifferIn))
	}
	_, err := fmt.Fprintln(printer.Out, c.Advice(f.commandIn))
	return err
}

// printOpen says how far the alarm is from its end.
func (f *restoreFlags) printOpen(stdout io.Writer, closed, open int) {
	if closed > 0 || f.closeStored {
		fmt.Fprintf(stdout, "%s, since the topic had them already: %d\n", f.would("closed"), closed)
	}
	if f.rule.DropConflicts {
		return
	}
	fmt.Fprintf(stdout, "open conflicts of %s: %d\n", f.topic, open)
	if open > 0 && !f.dryRun {
		fmt.Fprintf(stdout, "This shows them:\n  %s --conflicts --dry-run\n", f.restoreCommand())
	}
}

// asIfCompacted returns a remark if the topic may count as compacted only because of its rule.
func (f *restoreFlags) asIfCompacted() string {
	if f.rule != nil && f.rule.Precaution == "on" {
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
