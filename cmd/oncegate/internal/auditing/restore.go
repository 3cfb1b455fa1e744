package auditing

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/export"
	"github.com/oncegate/oncegate/internal/audit/restore"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/store/deadletter"
	"github.com/oncegate/oncegate/upstream"
)

const restoreUsage = `oncegate restore puts back messages that a rule has left out. It reads them from the topic
that the rule names with dead-letter=, and writes them to their own partitions. It reads the
topic's rule from IDEMPOTENCY_KEYS or IDEMPOTENCY_KEYS_FILE.

If a sender has given two different messages the same id:

  oncegate restore --topic payments --conflicts --dry-run
  oncegate restore --topic payments --conflicts

A conflict differs from the stored message in a part that the rule names with compare=. Each
is put back once, and no repeat is. The dry run shows each beside the stored message.

If the rule had a wrong identity, name the right one:

  oncegate restore --dead-letter left-out --topic orders --by json:event_id --dry-run
  oncegate restore --dead-letter left-out --topic orders --by json:event_id

A message is then put back only if the topic has none with its id. You can run both commands
again. Name Kafka's brokers, not an Oncegate. TLS and the login have the same settings as in
the proxy.

Exit code 0: done; 1: done, but some were not put back that may be missing: their partition is
missing, they may be older than their record key's value in a compacted topic, their original
is gone, or --by is the identity of the rule that left them out; 2: it could not run, or did
not finish.

`

// The exit codes of oncegate restore.
const (
	restoreDone   = 0
	restoreUnsure = 1
	restoreFailed = 2
)

type restoreFlags struct {
	cluster           setup.ClusterFlags
	deadLetter, topic string
	by                *identity.Identity
	all, dryRun       bool
	conflicts         bool
	rule              *topicRule // nil if the settings have none for the topic
}

// Restore puts messages from a dead-letter topic back.
func Restore(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	f, err := parseRestoreFlags(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return restoreDone
	}
	if err != nil {
		fmt.Fprintf(stderr, "oncegate restore: %v\n'oncegate restore -h' lists the flags\n", err)
		return restoreFailed
	}
	result, err := f.restore(ctx, stdout, stderr)
	none, hasNone := errors.AsType[*restore.NoLetters](err)
	switch {
	case hasNone && !none.Mistake:
		fmt.Fprintf(stdout, "Nothing to put back: %v.\n", none)
	case err != nil:
		fmt.Fprintf(stderr, "oncegate restore: %v\n", err)
		if result.Restored > 0 && !f.dryRun {
			fmt.Fprintf(stderr, "at least %d messages were put back before that\n", result.Restored)
		}
		return restoreFailed
	}
	f.printDoubts(stdout, result)
	f.printCounts(stdout, result)
	if result.Outdated+result.Undecided+result.Orphaned+result.Misplaced > 0 {
		return restoreUnsure
	}
	return restoreDone
}

func parseRestoreFlags(args []string, stderr io.Writer) (*restoreFlags, error) {
	f := new(restoreFlags)
	set := flag.NewFlagSet("oncegate restore", flag.ContinueOnError)
	set.SetOutput(io.Discard) // errors are returned
	f.cluster.AddTo(set, "")
	set.StringVar(&f.deadLetter, "dead-letter", "", "the `topic` that the rule names with dead-letter=; default: that of the topic's rule")
	set.StringVar(&f.topic, "topic", "", "the `topic` whose messages are put back")
	set.Func("by", "the `identity` that really makes a message unique, as in a rule, such as header:NAME or json:PATH", func(text string) (err error) {
		f.by, err = identity.Parse(input.Trim(text))
		return err
	})
	set.BoolVar(&f.conflicts, "conflicts", false, "instead of --by: put back the messages that differ from the stored one with their id, as the rule's compare= says")
	set.BoolVar(&f.all, "all", false, "instead of --by: put back every dead letter of the topic, also repeats and outdated values")
	set.BoolVar(&f.dryRun, "dry-run", false, "write nothing; only count, and with --conflicts show the messages")
	if err := input.ParseFlags(set, args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			fmt.Fprint(stderr, restoreUsage)
			set.SetOutput(stderr)
			set.PrintDefaults()
		}
		return nil, err
	}
	f.deadLetter, f.topic = input.Trim(f.deadLetter), input.Trim(f.topic)
	switch {
	case set.NArg() > 0:
		return nil, setup.RefuseExtraArguments(set)
	case f.topic == "":
		return nil, errors.New("--topic is missing")
	case f.by != nil && f.all:
		return nil, errors.New("--by and --all exclude each other")
	case f.conflicts && (f.by != nil || f.all):
		return nil, errors.New("--conflicts excludes --by and --all")
	}
	if err := f.readRule(stderr); err != nil {
		return nil, err
	}
	switch {
	case f.deadLetter == "":
		return nil, errors.New("--dead-letter is missing")
	case f.topic == f.deadLetter:
		return nil, errors.New("--topic and --dead-letter name the same topic")
	case f.by == nil && !f.all && !f.conflicts:
		return nil, errors.New("--by is missing: the identity of the repaired rule; for different messages with the same id, use --conflicts; if the messages have no id, use --all")
	}
	return f, nil
}

func (f *restoreFlags) restore(ctx context.Context, stdout, stderr io.Writer) (none restore.Result, err error) {
	up, err := f.connection(stderr)
	if err != nil {
		return none, err
	}
	registry, err := f.registry()
	if err != nil {
		return none, err
	}
	if registry != nil {
		defer registry.Close()
	}
	job, err := f.job(ctx, registry, stdout, stderr)
	if err != nil {
		return none, err
	}
	client, err := connect(ctx, up)
	if err != nil {
		return none, err
	}
	defer client.Close()
	job.Letters, err = audit.OpenTopic(ctx, client, f.deadLetter, audit.Selection{})
	if err != nil {
		return none, err
	}
	job.Topic, err = audit.OpenTopic(ctx, client, f.topic, audit.Selection{})
	if err != nil {
		return none, err
	}
	if job.Topic.Cleanup == "" && !f.all {
		return none, fmt.Errorf("Kafka does not tell whether %s is compacted, so a message might replace a newer value: give the user DESCRIBE_CONFIGS on the topic", f.topic)
	}
	if !f.dryRun {
		kafka := deadletter.Kafka{Brokers: up.Brokers, Dialer: upstream.NewDialer(up)}
		producer, err := kafka.Producer(ctx, f.topic)
		if err != nil {
			return none, err
		}
		defer producer.Close()
		job.Send = producer.Send
	}
	result, err := job.Run(ctx)
	switch {
	case errors.Is(err, restore.ErrNoIDs) && f.conflicts:
		err = fmt.Errorf("the rule has the identity %s, but %w, so nothing was put back; correct the rule", f.rule.identity, err)
	case errors.Is(err, restore.ErrNoIDs):
		err = fmt.Errorf("--by %s: %w, so nothing was put back; correct it, or use --all", f.by, err)
	}
	if err != nil || f.dryRun || result.Restored == 0 || !leadsToOncegate(ctx, up) {
		return result, err
	}
	return verifyRestored(ctx, client, job, result)
}

func sendNothing([]deadletter.Message) error { return nil }

// leadsToOncegate reports whether one of the addresses is an Oncegate's.
func leadsToOncegate(ctx context.Context, up upstream.Config) bool {
	up.ClientID, up.Idempotence = wire.Checker, upstream.ByBrokers
	dialer := upstream.NewDialer(up)
	var all errgroup.Group
	for _, addr := range up.Brokers {
		all.Go(func() error {
			if _, err := dialer.Greet(ctx, addr); errors.Is(err, upstream.ErrOncegate) {
				return err
			}
			return nil
		})
	}
	return all.Wait() != nil
}

// verifyRestored checks a job that has run through an Oncegate, whose rule may have acknowledged the messages and
// skipped them again. The topic must have grown by their number, and have their ids.
func verifyRestored(ctx context.Context, client *kgo.Client, job *restore.Job, result restore.Result) (restore.Result, error) {
	after, err := audit.OpenTopic(ctx, client, job.Topic.Name, audit.Selection{})
	if err != nil {
		return result, err
	}
	missing := result.Restored - int(endsOf(after)-endsOf(job.Topic))
	if job.By != nil {
		job.Topic, job.Send, job.OnRepeats = after, sendNothing, nil
		again, err := job.Run(ctx)
		if err != nil {
			return result, err
		}
		missing = max(missing, again.Restored-again.WithoutID)
	}
	if missing > 0 {
		result.Restored -= missing
		return result, fmt.Errorf("--brokers names an Oncegate, and its rule has skipped %d of the messages again: name Kafka's own brokers", missing)
	}
	return result, nil
}

func endsOf(t *audit.Topic) (sum int64) {
	for _, r := range t.Ranges {
		sum += r.End
	}
	return sum
}

// connection reads the settings for connections to brokers. Errors in other settings are ignored.
func (f *restoreFlags) connection(stderr io.Writer) (upstream.Config, error) {
	cfg, warnings, err := config.Load(connectionVariables(f.cluster.Environ()))
	for _, w := range warnings {
		fmt.Fprintln(stderr, "oncegate restore:", w)
	}
	up := setup.Upstream(&cfg, zap.NewNop())
	if err != nil {
		return up, err
	}
	return up, up.Check()
}

// registry returns the Schema Registry if the job reads Avro, and otherwise nil.
func (f *restoreFlags) registry() (*identity.Registry, error) {
	byNeeds := f.by != nil && f.by.NeedsRegistry()
	if !byNeeds && (f.all || !f.rule.needsRegistry()) {
		return nil, nil
	}
	registry, err := setup.RegistryFromEnv(os.Environ(), zap.NewNop())
	if err == nil && registry == nil { // a rule that needs one is not read without it
		err = fmt.Errorf("--by %s needs SCHEMA_REGISTRY_URL, the address of the Schema Registry", f.by)
	}
	return registry, err
}

// asIfCompacted returns a remark if the topic may count as compacted only because of its rule.
func (f *restoreFlags) asIfCompacted() string {
	if f.rule != nil && f.rule.precaution {
		return " (with precaution=on, any topic counts as compacted)"
	}
	return ""
}

// job returns the job, without its topics. It writes nothing yet.
func (f *restoreFlags) job(ctx context.Context, registry *identity.Registry, stdout, stderr io.Writer) (*restore.Job, error) {
	job := &restore.Job{Send: sendNothing, OnlyConflicts: f.conflicts}
	if f.all {
		return job, nil
	}
	job.LastValueCounts = f.rule != nil && f.rule.precaution
	id := records.Identity{By: records.ByParts, Topic: f.topic, Registry: registry}
	if err := id.Deliveries.UnmarshalText([]byte(input.Unquote(os.Getenv("IDEMPOTENCY_DELIVERY_HEADERS")))); err != nil {
		return nil, fmt.Errorf("IDEMPOTENCY_DELIVERY_HEADERS: %w", err)
	}
	if f.rule.compares() {
		job.Rule, job.Window = new(id), f.rule.window
		job.Rule.Parts, job.Rule.Compare = f.rule.identity.String(), f.rule.compare.String()
	}
	if !f.conflicts {
		id.Parts = f.by.String()
		job.By = &id
		job.OnRepeats = func(count int) { f.warnOfRepeats(stderr, count) }
		return job, nil
	}
	job.By = job.Rule
	if f.dryRun {
		out := export.Conflicts{Out: stdout, Topic: f.topic, Identity: f.rule.identity, Compare: f.rule.compare, Registry: registry}
		job.Show = func(c *restore.Conflict) error { return out.Print(ctx, &c.Skipped, &c.Stored, c.StoredAt) }
	}
	return job, nil
}

func (f *restoreFlags) warnOfRepeats(stderr io.Writer, count int) {
	fmt.Fprintf(stderr, "oncegate restore: warning: --by %s puts back %d messages that the rule has found equal to another one. "+
		"If they are repeats, they are then stored twice. To put back only messages that differ, %s.\n", f.by, count, f.conflictsAdvice())
}

// conflictsAdvice says how to put back only the conflicts.
func (f *restoreFlags) conflictsAdvice() string {
	if f.rule.compares() {
		return "use --conflicts instead of --by"
	}
	return "set IDEMPOTENCY_KEYS to the rule, with compare= and the parts that must be equal, and use --conflicts instead of --by"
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
	doubt(int64(r.Orphaned), "dead letters stay out, since the topic may no longer have their original, or the two can't be compared. "+
		"The header oncegate-left-out-differs is true in %d of them; compare those yourself. If the rule had another identity then, use --by", r.Noted)
	if len(r.Unseen) > 0 {
		fmt.Fprintf(stdout, "No message has %s, so no conflict shows there. If the name is wrong, correct compare=.\n", printable.Text(strings.Join(r.Unseen, " or ")))
	}
	doubt(int64(r.Different-r.Undecided), "dead letters differ from the stored message with their id. If they are repeats with a change, such as a new time, all is well; otherwise --by %s is not their id", f.by)
	doubt(int64(r.Outdated), "dead letters stay out, since the compacted topic may have newer values; compare them yourself%s", f.asIfCompacted())
	doubt(r.Deleted, "messages of %s were deleted by Kafka, and can't be put back", f.deadLetter)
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
	line("of these sent after a restored message with their record key (if they were part of a replay, check that key)", r.Overtaken)
	line("skipped, since the topic is compacted and their record key may have a later message", r.Outdated)
	line("skipped, since their original may be gone", r.Orphaned)
	line("skipped, since "+f.topic+" does not have their partition", r.Misplaced)
	line("other messages in "+f.deadLetter, r.Foreign)
}
