package auditing

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/suggest"
	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/printable"
)

// Suggestions is the output of oncegate audit --suggest --json.
type Suggestions struct {
	Rules  string            `json:"rules"` // for IDEMPOTENCY_KEYS
	Topics []*suggest.Advice `json:"topics"`
}

// checkSuggest refuses flags that would have no effect. It also reads the default window of rules.
func (f *auditFlags) checkSuggest(set *flag.FlagSet) (err error) {
	set.Visit(func(given *flag.Flag) {
		name := given.Name
		switch {
		case f.suggest && slices.Contains([]string{"by", "key-header", "fail-on"}, name):
			err = fmt.Errorf("--%s has no effect with --suggest; leave one of them out", name)
		case !f.suggest && name == "sample":
			err = errors.New("--sample needs --suggest; an audit reads everything that --from, --since and --partitions select")
		}
	})
	switch {
	case err != nil || !f.suggest:
		return err
	case f.sample < 1:
		return errors.New("--sample must be 1 or more")
	case f.options.Memory < 1<<20:
		return errors.New("--memory is too little for --suggest; it needs 1MiB or more")
	}
	if f.topic != "" {
		if err := f.topicList().Check(); err != nil {
			return fmt.Errorf("--topic: %w", err)
		}
	}
	if f.options.Window <= 0 {
		f.options.Window, err = defaultWindow(f.env)
	}
	return err
}

func (f *auditFlags) topicList() match.Topics {
	return match.Topics(strings.Join(input.List(strings.Join(f.topics, ",")), ","))
}

// runSuggest looks for the id of each topic. A topic that can't be read does not stop the others.
func runSuggest(ctx context.Context, f *auditFlags, stdout, stderr io.Writer) (code int, err error) {
	client, err := auditClient(ctx, f, stderr)
	if err != nil {
		return auditFailed, err
	}
	defer client.Close()
	names, err := namedTopics(ctx, client, f.topicList())
	if err != nil {
		return auditFailed, err
	}
	o := suggest.Options{Records: f.sample, Memory: f.options.Memory, Deliveries: f.options.Deliveries}
	o.Registry, err = setup.RegistryFromEnv(f.env)
	if err != nil { // the topics may not need it
		fmt.Fprintf(stderr, "oncegate audit: Avro is not read: %v\n", err)
	} else if o.Registry != nil {
		defer o.Registry.Close()
	}
	o.Memory = min(o.Memory, spareIn(setup.ToolMemory())) // the sample is then smaller
	previous := setup.SetMemoryLimit(heapLimit(o.Memory))
	defer setup.SetMemoryLimit(previous)

	var all Suggestions
	var rules []string
	separator := ""
	for _, name := range names {
		advice, err := adviseTopic(ctx, client, name, f, o, stderr)
		switch {
		case ctx.Err() != nil:
			return auditFailed, ctx.Err()
		case err != nil:
			advice, code = suggest.Failed(name, err), auditFailed
			fmt.Fprintf(stderr, "oncegate audit: %s: %s\n", name, printable.Text(err.Error()))
		case advice.Suggestion == nil:
			code = max(code, suggestedNone)
		default:
			rules = append(rules, advice.Suggestion.Rule)
		}
		all.Topics = append(all.Topics, advice)
		if err == nil && !f.json {
			fmt.Fprint(stdout, separator, advice.Text(f.options.Keep))
			separator = "\n"
		}
	}
	all.Rules = strings.Join(rules, "; ")
	if f.json {
		return code, printAuditJSON(stdout, all)
	}
	if len(rules) > 1 {
		fmt.Fprintf(stdout, "\nall rules:\n\n  %s\n", suggest.Setting(all.Rules))
	}
	return code, nil
}

// namedTopics returns the topics in a list. A pattern expands to the existing topics that match it,
// without Kafka's internal ones.
func namedTopics(ctx context.Context, client *kgo.Client, list match.Topics) (names []string, err error) {
	var existing kadm.TopicDetails
	if strings.Contains(string(list), "*") {
		existing, err = kadm.NewClient(client).ListTopics(ctx)
		if err != nil {
			return nil, fmt.Errorf("the list of topics: %w", err)
		}
	}
	for one := range strings.SplitSeq(string(list), ",") {
		switch {
		case strings.HasPrefix(one, "!"):
		case !strings.Contains(one, "*"):
			names = append(names, one)
		case !slices.ContainsFunc(existing.Names(), match.Topics(one).Has):
			return nil, fmt.Errorf("no topic matches %s (or its Describe permission is missing)", one)
		}
	}
	names = slices.DeleteFunc(append(names, existing.Names()...), func(name string) bool { return !list.Has(name) })
	if len(names) == 0 {
		return nil, fmt.Errorf("%s excludes all topics that it names", list)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func adviseTopic(ctx context.Context, client *kgo.Client, name string, f *auditFlags, o suggest.Options, stderr io.Writer) (*suggest.Advice, error) {
	topic, err := audit.OpenTopic(ctx, client, name, f.selection)
	if err != nil {
		return nil, err
	}
	p := newProgress(stderr, 0)
	defer p.end()
	o.Progress = func(offsets int64) func(*audit.Batch) {
		p.total = offsets
		return p.read
	}
	sample, err := suggest.Read(ctx, topic, o)
	if err != nil {
		return nil, err
	}
	p.comparing()
	// Judge is pure, so it can be left behind when the user presses Ctrl-C.
	judged := make(chan *suggest.Advice, 1)
	go func() { judged <- suggest.Judge(sample, f.options.Window) }()
	select {
	case advice := <-judged:
		return advice, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
