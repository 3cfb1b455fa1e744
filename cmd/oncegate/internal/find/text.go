package find

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// String returns the report for a person to read.
func (r *Report) String() string {
	var b strings.Builder
	for _, story := range r.IDs {
		r.writeStory(&b, story)
	}
	if r.Example != nil {
		fmt.Fprintf(&b, "For comparison, one %s of %s is %v\n", printable.Text(r.Identity), r.Topic.Name, r.Example)
	}
	if len(r.Unseen) > 0 {
		fmt.Fprintf(&b, "No message with such an id has %s, so no conflict shows there. If the name is wrong, correct compare=.\n", printable.Text(strings.Join(r.Unseen, " or ")))
	}
	if r.Since != nil {
		fmt.Fprintf(&b, "looked for messages since %s\n", *r.Since)
		if slices.ContainsFunc(r.IDs, func(s *Story) bool { return !s.Found }) {
			b.WriteString("  a message can have an older timestamp, as one that was put back does: search without --since before you send it again\n")
		}
	}
	r.Topic.write(&b)
	if r.WithoutID > 0 {
		fmt.Fprintf(&b, "  messages without a readable %s: %d\n", printable.Text(r.Identity), r.WithoutID)
	}
	if r.Letters != nil {
		r.Letters.write(&b)
	}
	switch r.Sees {
	case SeesNone:
		b.WriteString("read no dead-letter topic, so a skipped message does not show\n")
	case SeesConflicts:
		b.WriteString("without dead-letter=, a rule keeps only conflicts, so a skipped repeat does not show\n")
	}
	return b.String()
}

func (r *Report) writeStory(b *strings.Builder, s *Story) {
	fmt.Fprintf(b, "%s: %s\n", printable.Text(s.ID), s.summary(r.Sees))
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	for _, c := range s.Stored {
		fmt.Fprintf(w, "  stored at %v\t%s\n", c.Place, c.line())
		if c.Transaction != "" {
			fmt.Fprintf(w, "\tit does not count, since its transaction is %s\n", c.Transaction)
		}
	}
	for _, l := range s.Letters {
		fmt.Fprintf(w, "  dead letter %v\t%s\n\t%s\n", l.Address, l.line(), printable.Text(l.Text))
	}
	for _, d := range s.Decisions {
		fmt.Fprintf(w, "  decision %v\t%s  %s: the conflict in dead letter %v\n", d.Address, idtext.Shown(d.Time), d.Outcome, d.Letter)
	}
	w.Flush()
	if s.Unlisted > 0 {
		fmt.Fprintf(b, "  and %d more; --since narrows the search\n", s.Unlisted)
	}
	for _, c := range s.Waiting {
		fmt.Fprintf(b, "The conflict in dead letter %v needs a decision.\n%s", c.Letter, c.advice)
	}
	if s.closing != "" {
		fmt.Fprintf(b, "An open conflict is in the topic already. This closes it, and stores no message:\n  %s\n", s.closing)
	}
	switch {
	case len(s.restorable) > 0 && r.Compare == "" && r.Ignore == "":
		b.WriteString("A repeat with a new time looks the same. If a true repeat has one, name that time with ignore= in the rule, and search again.\n")
	case s.OriginalLost:
		fmt.Fprintf(b, "Other messages may be missing, too. docs/skipped.md#a-log-that-went-back has the way back. It begins with:\n  %s\n", printable.Text(s.wayBack))
	case len(s.Waiting) > 0:
	case slices.ContainsFunc(s.Letters, func(l *Letter) bool { return len(l.Signs) > 0 }):
		b.WriteString("If it was sent again on purpose, and consumers must get it once more, make that part of the id or of compare=, but only if a true repeat keeps it; docs/reference/rules.md#repeats-that-differ has the steps.\n")
	case !s.Found:
		b.WriteString(idtext.Doubts(s.ID, s.Similar))
	case s.original != restore.NotDeleted && s.undecided > 0:
		b.WriteString("A conflict is another message than its original, so it may be missing. Look for it in your consumer's records.\n")
	case s.original == restore.ProbablyDeleted && s.Copies == 0:
		b.WriteString("Don't send it again unless your consumer's records show that it never arrived.\n")
	case s.original == restore.Deleted && s.Copies == 0:
		b.WriteString("Don't send it again, and don't put a repeat back: a consumer that has read the original would get it twice.\n")
	}
	b.WriteString("\n")
}

// summary returns the first line. People decide by it whether to pay again, so it must not say "0 stored" of a message that
// has only expired.
func (s *Story) summary(sees Sight) string {
	switch {
	case len(s.Similar) > 0:
		return "not found in this spelling, but a similar id is there"
	case !s.Found:
		return "not found"
	}
	text := fmt.Sprintf("%d skipped", s.Skipped)
	if sees == SeesConflicts {
		text = fmt.Sprintf("%d kept as a conflict", s.Skipped)
	}
	switch {
	case sees == SeesNone:
		text = fmt.Sprintf("%d stored", s.Copies)
	case s.Copies > 0 || s.original == restore.NotDeleted:
		text = fmt.Sprintf("%d stored, %s", s.Copies, text)
	}
	if s.undecided > 0 {
		text += fmt.Sprintf(", of which %d may never have been stored", s.undecided)
	}
	if s.missing > 0 {
		text += fmt.Sprintf(", %d missing", s.missing)
	}
	settled := make(map[ledger.Outcome]int)
	for _, outcome := range s.settled {
		settled[outcome]++
	}
	if n := settled[ledger.Stored]; n > 0 {
		text += fmt.Sprintf(", %d stored before", n)
	}
	if n := settled[ledger.Dismissed]; n > 0 {
		text += fmt.Sprintf(", %d dismissed", n)
	}
	if s.OriginalLost {
		return "Kafka has lost the original; " + text
	}
	switch s.original {
	case restore.Deleted:
		return "the original was stored, and Kafka has since deleted it; " + text
	case restore.ProbablyDeleted:
		return "the original was probably stored, and has since been deleted; " + text
	}
	return text
}

func (m *Message) line() string {
	text := idtext.Shown(m.Time) + "  " + strings.Join(m.shown, ", ")
	if m.padded != "" {
		text += "; its id is spelt <" + idtext.Shown(&m.padded) + ">"
	}
	return text
}

// explain returns a judged letter's kind in words. by is the identity of the search.
func (l *Letter) explain(v restore.Verdict, by string) string {
	skippedBy := identityOf(l.Rule)
	takenFor := "Oncegate took it for a repeat"
	if l.Flagged {
		takenFor = "Oncegate took it for a conflict"
	}
	conflict := fmt.Sprintf("conflict: differs from %s in %s", nameOf(l.Original), fields.Some(l.DifferIn))
	switch {
	case v == restore.Lost:
		return "not in the topic, and nor is its original: the log has gone back, or the topic was created again; " + takenFor
	case v == restore.Untraceable:
		return "too old to tell whether it was put back, since its partition no longer reaches back to it; " + takenFor
	case v == restore.Stored && l.Kind == Unknown && skippedBy != by:
		return fmt.Sprintf("%s by its %s; a stored copy equals it in the compared parts, but may be another message, so search by that id", takenFor, skippedBy)
	case v == restore.Stored && l.Kind == Unknown:
		return fmt.Sprintf("%s, but it equals %s in the parts that are compared now; it is a repeat only if this rule compares all that matters", takenFor, nameOf(l.Original))
	case v == restore.Stored && l.Kind == Conflict && len(l.DifferIn) == 0:
		return takenFor + "; it is in the topic now, as " + nameOf(l.StoredAt)
	case l.Kind == TooOld:
		return "too old to compare, since Kafka has deleted its original; " + takenFor
	case l.Kind == Unknown && skippedBy != by:
		return fmt.Sprintf("not in the topic: it was skipped by its %s; if that was the wrong id, see --by in 'oncegate help restore'", skippedBy)
	case l.Kind == Unknown:
		return "not compared, since its original or its partition may be gone, or its value can't be read; " + takenFor
	case len(l.Signs) > 0:
		return fmt.Sprintf("repeat of %s by the rule, but it differs in %s", nameOf(l.StoredAt), fields.Some(l.Signs))
	case l.Kind == Repeat:
		return "repeat of " + nameOf(l.StoredAt)
	case v == restore.Stored:
		return conflict + "; it is in the topic now, as " + nameOf(l.StoredAt)
	case v == restore.Again:
		return conflict + "; it equals an earlier dead letter"
	case v == restore.Outdated:
		return conflict + "; not in the topic, and it stays out, since its record key may have a later value"
	}
	return conflict + "; not in the topic"
}

func nameOf(p *audit.Place) string {
	if p == nil {
		return "a stored copy"
	}
	return p.String()
}

func (r *Reach) write(b *strings.Builder) {
	fmt.Fprintf(b, "read %s: %d messages", r.title, r.Messages)
	if r.Oldest != nil {
		fmt.Fprintf(b, ", back to %s", *r.Oldest)
	}
	if r.Deleted > 0 {
		fmt.Fprintf(b, "; Kafka has deleted %d earlier ones", r.Deleted)
	}
	if r.WholeSince != nil {
		fmt.Fprintf(b, ", so a message from before %s may be gone", *r.WholeSince)
	}
	if r.Compacted {
		b.WriteString("; compaction may have removed others")
	}
	b.WriteString("\n")
}
