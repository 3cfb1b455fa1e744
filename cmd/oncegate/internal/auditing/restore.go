package auditing

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/export"
	"github.com/oncegate/oncegate/internal/audit/restore"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/store/deadletter"
	"github.com/oncegate/oncegate/upstream"
)

const restoreUsage = `oncegate restore puts back messages that a rule has left out. It reads them from the topic
that the rule names with dead-letter=, and writes them to their own partitions. It reads the
topic's rule from IDEMPOTENCY_KEYS or IDEMPOTENCY_KEYS_FILE.

If a sender has given two different messages the same id, this shows each such conflict beside
the stored message:

  oncegate restore --topic payments --conflicts --dry-run

Unless one was sent again with another id, put it back:

  oncegate restore --topic payments --conflicts --id pay-123

A conflict differs from the stored message in a part that the rule names with compare=. Each
is put back once, and no repeat is. Without --id or --since, all conflicts are put back, also
those that were sent again with a new id.

If the rule had a wrong identity, name the right one, and count the missing messages. If none
of them was sent again with another id, run it once more without --dry-run.

  oncegate restore --dead-letter left-out --topic orders --by json:event_id --dry-run

A message is then put back only if the topic has none with its id. If it is older than the
window, and its original is gone, it stays out unless --id names it; the dry run lists these.
You can run both commands again. Name Kafka's brokers, not an Oncegate. TLS and the login have
the same settings as in the proxy.

Exit code 0: done; 1: done, but some were not put back that may be missing: their partition is
missing, they may be older than their record key's value in a compacted topic, their original
is gone, they are too old to tell, no dead letter has an --id, or --by is the identity of the
rule that left them out; 2: it could not run, or did not finish. With --conflicts, a true
repeat whose original has expired is only counted.

`

// The exit codes of oncegate restore.
const (
	restoreDone   = 0
	restoreUnsure = 1
	restoreFailed = 2
)

type restoreFlags struct {
	target
	all, dryRun bool
	conflicts   bool

	repeats int // of which warnOfRepeats has warned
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
	f.adviseAfterDryRun(stdout, result)
	if result.IsUnsure() {
		return restoreUnsure
	}
	return restoreDone
}

func parseRestoreFlags(args []string, stderr io.Writer) (*restoreFlags, error) {
	f := new(restoreFlags)
	set := flag.NewFlagSet("oncegate restore", flag.ContinueOnError)
	f.addTo(set)
	set.StringVar(&f.topic, "topic", "", "the `topic` whose messages are put back")
	set.Func("by", "the `identity` that really makes a message unique, as in a rule, such as header:NAME or json:PATH", f.parseBy)
	set.Func("id", "put back only messages with this `id`, under the rule or --by; "+idHelp, f.parseID)
	set.Func("since", "put back only dead letters from this `time` on: "+timeHelp, parseTime(&f.since))
	set.BoolVar(&f.conflicts, "conflicts", false, "instead of --by: put back the messages that differ from the stored one with their id, as the rule's compare= says")
	set.BoolVar(&f.all, "all", false, "instead of --by: put back every dead letter of the topic, also repeats and outdated values")
	set.BoolVar(&f.dryRun, "dry-run", false, "write nothing; only count, and with --conflicts show the messages")
	if err := parseOrHelp(set, args, restoreUsage, stderr); err != nil {
		return nil, err
	}
	if err := f.complete(set); err != nil {
		return nil, err
	}
	switch {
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
		return nil, errors.New("--by is missing: the identity of the repaired rule; for different messages with the same id, use --conflicts; if the messages have no id, use --all; begin with --dry-run")
	case f.ids != nil && f.identity() == nil:
		return nil, fmt.Errorf("--id with --all needs the rule for %s: set IDEMPOTENCY_KEYS or IDEMPOTENCY_KEYS_FILE as Oncegate has it", f.topic)
	}
	return f, nil
}

func (f *restoreFlags) restore(ctx context.Context, stdout, stderr io.Writer) (none restore.Result, err error) {
	up, err := f.connection("restore", stderr)
	if err != nil {
		return none, err
	}
	registry, err := f.registry(!f.all)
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
		cluster := upstream.NewCluster(up, upstream.NewDialer(up))
		running, stop := context.WithCancel(ctx)
		defer stop()
		go cluster.Run(running) // it learns the other brokers, since the bootstrap broker may fail
		kafka := deadletter.Kafka{Cluster: cluster}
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
		err = fmt.Errorf("--by %s: %w, so nothing was put back; correct it, or try --all --dry-run", f.by, err)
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

// job returns the job, without its topics. It writes nothing yet.
func (f *restoreFlags) job(ctx context.Context, registry *identity.Registry, stdout, stderr io.Writer) (*restore.Job, error) {
	job, err := f.newJob(registry)
	if err != nil {
		return nil, err
	}
	job.Send, job.OnlyConflicts = sendNothing, f.conflicts
	if f.all {
		job.By, job.Rule, job.LastValueCounts = nil, nil, false
		return job, nil
	}
	if f.dryRun {
		job.OnTooOld, err = f.listTooOld(ctx, registry, stdout)
		if err != nil {
			return nil, err
		}
	}
	if !f.conflicts {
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
