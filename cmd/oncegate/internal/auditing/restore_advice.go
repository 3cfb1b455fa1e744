package auditing

import (
	"fmt"
	"io"

	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/audit/restore"
	"github.com/oncegate/oncegate/internal/printable"
)

// This file says what to run next. People paste such advice. So a command without an id is a dry run, and one that writes
// comes after its condition.

// restoreCommand returns the start of a command for the same topics. It needs the same environment.
func (t *target) restoreCommand() string {
	command := "oncegate restore" + flagText("brokers", t.cluster.Brokers) + flagText("command-config", t.cluster.Properties)
	if t.rule == nil || t.deadLetter != t.rule.deadLetter {
		command += flagText("dead-letter", t.deadLetter)
	}
	return command + flagText("topic", t.topic)
}

// sinceFlag keeps a command from putting back an earlier letter, which was not shown.
func (t *target) sinceFlag() string {
	if t.since.IsZero() {
		return ""
	}
	return flagText("since", t.sinceInUTC())
}

func flagText(name, value string) string {
	if value == "" {
		return ""
	}
	return " --" + name + " " + printable.ShellWord(value)
}

// conflictsCommand returns the command that puts back the conflicts of some ids.
func (t *target) conflictsCommand(ids []string) string {
	command := t.restoreCommand() + " --conflicts" + t.sinceFlag()
	for _, id := range ids {
		command += flagText("id", id)
	}
	return command
}

// conflictsAdvice says how to see only the conflicts.
func (f *restoreFlags) conflictsAdvice() string {
	const advice = "use --conflicts --dry-run instead of --by"
	if f.rule.compares() {
		return advice
	}
	return "set IDEMPOTENCY_KEYS to the rule, with compare= and the parts that must be equal, and " + advice
}

// adviseOnOldLetters says how to put back a letter that can't be judged. --by comes first, since it stores one letter of
// an id, while --all stores each retry. But --by stores nothing while the topic has the id.
func (f *restoreFlags) adviseOnOldLetters(stdout io.Writer, r restore.Result) {
	if r.Noted+r.TooOld+r.Untraceable == 0 {
		return
	}
	id := " --id ID" // of several ids, some may have only repeats
	if len(f.ids) == 1 && printable.Text(f.ids[0]) == f.ids[0] {
		id = flagText("id", f.ids[0])
	}
	if !f.dryRun && len(f.ids) != 1 {
		fmt.Fprintln(stdout, "--dry-run lists the ids of old letters.")
	}
	fmt.Fprintln(stdout, "The next command stores one message: the id's first conflict, or else its first repeat. --since chooses a later one.")
	fmt.Fprintln(stdout, "Only if your consumer's records show that this message never arrived, also not with another id, put it back:")
	fmt.Fprintf(stdout, "  %s\n", f.restoreCommand()+flagText("by", f.identity().String())+f.sinceFlag()+id)
	if f.conflicts {
		fmt.Fprintln(stdout, "If that puts back 0, since the topic has another message with the id, take the time of that conflict's last dead letter, not a repeat's, from 'oncegate find':")
		fmt.Fprintf(stdout, "  %s --all%s --since TIME --dry-run\n", f.restoreCommand(), id)
	}
}

// lostCommand returns the dry run for the letters from a time on whose originals Kafka has lost.
func (t *target) lostCommand(by string, since int64) string {
	return t.restoreCommand() + flagText("by", by) + flagText("since", *idtext.Time(max(1, since))) + " --dry-run"
}

func (f *restoreFlags) adviseOnLostOriginals(stdout io.Writer, r restore.Result) {
	if r.Lost == 0 {
		return
	}
	command := f.lostCommand(f.identity().String(), r.LostSince)
	for _, id := range f.ids {
		command += flagText("id", id)
	}
	fmt.Fprintf(stdout, "docs/troubleshooting.md#after-a-disaster has the way back. It begins with:\n  %s\n", printable.Text(command))
}

// adviseAfterDryRun names the condition for writing. Oncegate can't see that a message was sent again with a new id.
func (f *restoreFlags) adviseAfterDryRun(stdout io.Writer, r restore.Result) {
	switch {
	case !f.dryRun || r.Restored == 0:
	case f.all:
		fmt.Fprintln(stdout, "--all compares nothing: it stores each retry, and each run stores them again. Only if exactly this many messages are missing, run it once without --dry-run.")
	case f.repeats > 0:
		fmt.Fprintf(stdout, "The rule took %d of them for repeats of stored messages. Only if these never reached your consumers, and none was sent again with another id, run it without --dry-run.\n", f.repeats)
	case r.Replacing > 0:
		fmt.Fprintf(stdout, "Kafka has lost the originals of %d of them, but a consumer may have read those before. "+
			"Only if your consumers lack these messages, and none was sent again with another id, run it without --dry-run. Otherwise choose with --id.\n", r.Replacing)
	case f.conflicts && f.ids == nil:
		fmt.Fprintln(stdout, "Decide for each conflict. Unless it was sent again with another id, put it back: replace --dry-run by --id and its id.")
		if r.Restored > 1 {
			fmt.Fprintln(stdout, "But --id puts back all conflicts with that id. If an id is listed twice, and only one of its conflicts is missing, send that one again with a new id instead.")
		}
	default:
		fmt.Fprintln(stdout, "If none of them was sent again with another id, or put back before Kafka deleted it, run it without --dry-run. Otherwise choose with --id and --since.")
	}
}
