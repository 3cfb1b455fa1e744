package auditing

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
)

const conflictsUsage = `oncegate conflicts lists the open conflicts, of one topic or of all rules. A conflict has the
id of a stored message, but another record key, value or kind. It was skipped, and is open until
you put it back or dismiss it with 'oncegate restore'.

  oncegate conflicts
  oncegate conflicts --topic payments --values

The list begins with groups, by the parts in which the conflicts differ from their originals.
Each group has a command that shows its values, and then how to decide. The rules come from
IDEMPOTENCY_KEYS or IDEMPOTENCY_KEYS_FILE. TLS and the login have the same settings as in the
proxy.

Without --purge, it only reads. With it, it erases the conflicts that were decided more than one
window ago, and their decisions, from Oncegate's own topics for one topic:

  oncegate conflicts --topic payments --purge --dry-run

All else stays, but may be written again, at a new place. The user needs DELETE on these topics.
A running Oncegate must have the same rule; it is found by IDEMPOTENCY_STORE or ADMIN_ADDRESS.
You can end a purge at any time, and run it again.

Exit code 0: no conflict is open, or the purge is done; 1: a conflict is open; 2: the command
could not run, or could not read everything.

`

// The exit codes of oncegate conflicts.
const (
	conflictsNone   = 0
	conflictsOpen   = 1
	conflictsFailed = 2
)

type conflictsFlags struct {
	target
	rules         config.Rules
	values, json  bool
	purge, dryRun bool
}

// conflictsRun has what one run of oncegate conflicts has opened.
type conflictsRun struct {
	*conflictsFlags
	restoreSession
	client  *kgo.Client
	bar     *passes
	indexes map[string]*restore.Index // by dead-letter topic, which many topics may share
}

// Conflicts lists the open conflicts, or erases the decided ones.
func Conflicts(ctx context.Context, env config.Environ, args []string, stdout, stderr io.Writer, findCount FindCount) int {
	f, err := parseConflictsFlags(env, args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return conflictsNone
	}
	if err != nil {
		fmt.Fprintf(stderr, "oncegate conflicts: %v\n'oncegate conflicts -h' lists the flags\n", err)
		return conflictsFailed
	}
	ctx, stop := setup.WithinMemory(ctx)
	defer stop()
	run := &conflictsRun{conflictsFlags: f, bar: &passes{out: stderr}, indexes: make(map[string]*restore.Index)}
	defer run.close()
	stdout, run.stderr = run.bar.clearing(stdout), run.bar.clearing(stderr)
	isAnyOpen := false
	switch err = run.connect(ctx); {
	case err != nil:
	case f.purge:
		err = run.runPurge(ctx, stdout, findCount)
	default:
		isAnyOpen, err = run.list(ctx, stdout)
	}
	run.bar.end()
	switch {
	case err != nil:
		fmt.Fprintf(stderr, "oncegate conflicts: %v\n", whyEnded(ctx, err))
		return conflictsFailed
	case isAnyOpen:
		return conflictsOpen
	}
	return conflictsNone
}

func parseConflictsFlags(env config.Environ, args []string, stderr io.Writer) (_ *conflictsFlags, err error) {
	f := &conflictsFlags{env: env}
	set := flag.NewFlagSet("oncegate conflicts", flag.ContinueOnError)
	f.addTo(set)
	set.Func("topic", "the `topic` that the messages were sent to; default: all topics with a rule", func(text string) error {
		if f.topic = input.Trim(text); f.topic == "" { // an unset variable of a script must not select everything
			return errors.New("it names no topic")
		}
		return nil
	})
	set.Func("letter", "list only the conflicts whose dead letters are at this `place`, such as 0/5, or in a range such as 0/5-9; repeat the flag for more", f.parseLetter)
	set.BoolVar(&f.values, "values", false, "show what each conflict and its original hold in the parts that differ")
	set.BoolVar(&f.json, "json", false, "print one JSON object")
	set.BoolVar(&f.purge, "purge", false, "erase the decided conflicts of --topic, and list nothing")
	set.BoolVar(&f.dryRun, "dry-run", false, "with --purge: change nothing, and only count")
	if err := parseOrHelp(set, args, conflictsUsage, stderr); err != nil {
		return nil, err
	}
	f.deadLetter = input.Trim(f.deadLetter)
	f.namedLetters = f.deadLetter
	f.rules, err = rulesOf(env)
	switch {
	case set.NArg() > 0:
		return nil, setup.RefuseExtraArguments(set)
	case err != nil:
		return nil, err
	case f.topic == "" && (f.purge || f.deadLetter != "" || f.letters != nil):
		return nil, errors.New("--purge, --letter and --dead-letter need --topic")
	case f.purge && (f.values || f.json || f.letters != nil):
		return nil, errors.New("--purge excludes --letter, --values and --json")
	case len(f.rules) == 0:
		return nil, errors.New("there is no rule: set IDEMPOTENCY_KEYS or IDEMPOTENCY_KEYS_FILE as Oncegate has it")
	case f.topic != "" && f.rules.Index(f.topic) < 0:
		return nil, fmt.Errorf("there is no rule for %s: set IDEMPOTENCY_KEYS or IDEMPOTENCY_KEYS_FILE as Oncegate has it", printable.Text(f.topic))
	}
	return f, nil
}

func (run *conflictsRun) connect(ctx context.Context) (err error) {
	if run.up, err = run.connection("conflicts", run.stderr); err != nil {
		return err
	}
	if run.rules.NeedRegistry() {
		if run.restoreSession.registry, err = setup.RegistryFromEnv(run.env); err != nil {
			return err
		}
		run.closers = append(run.closers, run.restoreSession.registry.Close)
	}
	if run.client, err = connect(ctx, run.up); err != nil {
		return err
	}
	run.closers = append(run.closers, run.client.Close)
	return nil
}

// topics returns the topics with a rule that may have open conflicts. Those of a deleted topic stay open. unseen has the rules
// for which there is none, perhaps only since Kafka hides them from the user.
func (run *conflictsRun) topics(ctx context.Context) (topics []string, unseen config.Rules, err error) {
	if run.topic != "" {
		return []string{run.topic}, nil, nil
	}
	existing, err := kadm.NewClient(run.client).ListTopics(ctx)
	if err != nil {
		return nil, nil, err
	}
	for name := range existing {
		if match.IsOwnLetters(name) {
			topics = append(topics, match.SourceOf(name))
		}
	}
	for _, name := range run.rules.DeadLetterTopics() {
		sources, err := run.sourcesOf(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		topics = append(topics, sources...)
	}
	for n, rule := range run.rules {
		isOfRule := func(topic string) bool { return run.rules.Index(topic) == n }
		if rule.KeepsConflictsOpen() && !slices.ContainsFunc(slices.Concat(existing.Names(), topics), isOfRule) {
			unseen = append(unseen, rule)
		}
	}
	topics = append(topics, run.rules.OwnLetterSources(existing.Names())...) // Kafka may deny their topics for conflicts, and so not list them
	slices.Sort(topics)
	return slices.DeleteFunc(slices.Compact(topics), func(topic string) bool { return run.rules.Index(topic) < 0 }), unseen, nil
}

// sourcesOf returns the topics that have had conflicts in a topic of dead-letter=.
func (run *conflictsRun) sourcesOf(ctx context.Context, name string) ([]string, error) {
	letters, err := audit.OpenTopic(ctx, run.client, name, audit.Selection{})
	if err != nil {
		return nil, err
	}
	run.indexes[name] = restore.NewIndex()
	return restore.NewSurvey(restore.Request{Letters: letters, Topic: new(audit.Topic)}, run.indexes[name], run.bar.begin).Sources(ctx)
}

// targets returns a target for each dead-letter topic of a topic. It has none if its rule has conflict=drop.
func (run *conflictsRun) targets(topic string) []*target {
	t := run.target
	t.topic, t.rule = topic, new(run.rules[run.rules.Index(topic)].WithDefaultsFor(topic))
	if !t.rule.KeepsConflictsOpen() {
		return nil
	}
	if t.deadLetter != "" {
		return []*target{&t}
	}
	t.deadLetter = t.rule.DeadLetter
	if t.hasOnlyConflicts() || run.letters != nil {
		return []*target{&t}
	}
	earlier := t // from before the rule had dead-letter=
	earlier.deadLetter = match.OwnLetters(topic)
	return []*target{&t, &earlier}
}

// openSurvey opens the dead letters of a target, and reads their decisions. It returns nil if no conflict has been kept.
func (run *conflictsRun) openSurvey(ctx context.Context, t *target) (*restore.Survey, error) {
	req, err := t.newRequest(run.restoreSession.registry)
	if err != nil {
		return nil, err
	}
	req.Letters, err = t.openLetters(ctx, run.client)
	if req.Letters == nil {
		if err == nil && run.topic != "" && t.deadLetter == t.rule.DeadLetter { // a misspelt name must get no all-clear
			_, err = audit.OpenTopic(ctx, run.client, t.topic, audit.Selection{})
		}
		return nil, err
	}
	req.Topic = &audit.Topic{Name: t.topic, Cleanup: "delete"} // the conflicts of a deleted topic stay open until they are dismissed
	req = req.ForConflicts()
	survey := restore.NewSurvey(req, run.indexes[t.deadLetter], run.bar.begin)
	if err := survey.ReadDecisions(ctx); err != nil {
		return nil, err
	}
	// The topic is opened last, so that it has the original of each letter.
	req.Topic, err = audit.OpenTopic(ctx, run.client, t.topic, audit.Selection{})
	if errors.Is(err, audit.ErrNoTopic) && (run.topic == "" || t.hasOnlyConflicts() || survey.Open() > 0) {
		return survey, nil
	}
	return survey.With(req), err
}

// openLetters returns nil without an error if no conflict has been kept in the target's dead-letter topic.
func (t *target) openLetters(ctx context.Context, client *kgo.Client) (*audit.Topic, error) {
	if t.hasOnlyConflicts() && t.deadLetter != t.rule.DeadLetter && t.namedLetters == "" {
		return t.openEarlierLetters(ctx, client)
	}
	letters, err := inbox.Open(ctx, client, t.deadLetter, t.topic, audit.Selection{})
	if t.hasKeptNone(err) {
		return nil, nil
	}
	return letters, err
}
