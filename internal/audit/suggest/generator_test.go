package suggest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/scan"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// generator makes the records of a topic, a second apart. It knows which of them are repeats.
type generator struct {
	*rand.Rand
	records []*kgo.Record
	repeats int
	ms      int64 // since the first record
}

func newGenerator() *generator { return &generator{Rand: rand.New(rand.NewPCG(1, 2))} }

func (g *generator) now() int64 { return 1_760_000_000_000 + g.ms }

func (g *generator) uuid() string {
	return fmt.Sprintf("%08x-%04x-4%03x-a%03x-%012x", g.Uint32(), g.IntN(1<<16), g.IntN(1<<12), g.IntN(1<<12), g.Int64N(1<<48))
}

// raw adds a record. headers are names and values.
func (g *generator) raw(value []byte, headers ...string) *kgo.Record {
	g.ms += 1000
	r := &kgo.Record{Topic: "t", Partition: int32(len(g.records) % 3), Value: value, Timestamp: time.UnixMilli(g.now())}
	g.records = append(g.records, r)
	return withHeaders(r, headers...)
}

func (g *generator) json(format string, args ...any) *kgo.Record {
	return g.raw(fmt.Appendf(nil, format, args...))
}

func withHeaders(r *kgo.Record, headers ...string) *kgo.Record {
	for pair := range slices.Chunk(headers, 2) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: pair[0], Value: []byte(pair[1])})
	}
	return r
}

// messages makes n messages, and sends every tenth twice. make returns the function that sends one.
func (g *generator) messages(n int, make func(i int) (send func())) {
	for i := range n {
		send := make(i)
		if send(); i%10 == 9 {
			g.repeats++
			send()
		}
	}
}

// equal is like messages, for repeats that are equal to their originals.
func (g *generator) equal(n int, send func(i int) *kgo.Record) {
	for i := range n {
		if r := send(i); i%10 == 9 {
			g.repeat(r)
		}
	}
}

func (g *generator) repeat(r *kgo.Record) {
	again := g.raw(r.Value)
	again.Key, again.Headers = r.Key, r.Headers
	g.repeats++
}

// broker is an embedded broker with the topic t.
type broker struct {
	*testing.T
	cluster *kfake.Cluster
	client  *kgo.Client
}

func newBroker(t *testing.T, cleanup string) *broker {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	b := &broker{T: t, cluster: cluster}
	b.client = b.connect()
	if _, err := kadm.NewClient(b.client).CreateTopic(t.Context(), 3, 1, map[string]*string{"cleanup.policy": &cleanup}, "t"); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *broker) connect(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	b.must(err)
	b.Cleanup(client.Close)
	return client
}

func (b *broker) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *broker) produce(records []*kgo.Record) {
	b.must(b.client.ProduceSync(b.Context(), records...).FirstErr())
}

func (b *broker) open() *audit.Topic {
	topic, err := audit.OpenTopic(b.Context(), b.client, "t", audit.Selection{})
	b.must(err)
	return topic
}

// advise judges the topic, and checks what holds for all advice.
func (b *broker) advise(o Options) *Advice {
	b.Helper()
	if o.Records == 0 {
		o.Records, o.Memory = 100_000, 64<<20
	}
	topic := b.open()
	sample, err := Read(b.Context(), topic, o)
	b.must(err)
	a := Judge(sample, day)
	text := a.Text(100)
	b.Log(text)
	if strings.ContainsFunc(text, func(c rune) bool { return c != '\n' && !unicode.IsPrint(c) }) {
		b.Errorf("a terminal would obey some of %q", text)
	}
	encoded, err := json.Marshal(a)
	if b.must(err); strings.Contains(text+string(encoded), "SECRET") {
		b.Error("the advice shows content")
	}
	if a.Suggestion != nil {
		topic.Ranges = a.Ranges
		b.checkRule(a.Suggestion, topic, o)
	}
	return a
}

// checkRule pastes a rule into a shell, reads it as Oncegate does, and counts with the proxy's code.
func (b *broker) checkRule(s *Suggestion, topic *audit.Topic, o Options) {
	b.Helper()
	value, err := exec.Command("sh", "-c", Setting(s.Rule)+`; printf %s "$IDEMPOTENCY_KEYS"`).Output()
	b.must(err)
	cfg, _, err := config.Load([]string{"UPSTREAM_BROKERS=a:1", "SCHEMA_REGISTRY_URL=http://a:1", "IDEMPOTENCY_KEYS=" + string(value)})
	b.must(err)
	rule := cfg.IdempotencyKeys[0]
	if len(cfg.IdempotencyKeys) != 1 || rule.Topics != "t" || rule.Identity() != s.Identity || rule.Enforce != s.Sure {
		b.Fatalf("%s is read as %v", s.Rule, cfg.IdempotencyKeys)
	}
	kept, _, err := config.Load([]string{"UPSTREAM_BROKERS=a:1", "SCHEMA_REGISTRY_URL=http://a:1", "IDEMPOTENCY_KEYS=" + s.WithDeadLetter})
	b.must(err)
	if r := kept.IdempotencyKeys[0]; !r.Enforce || r.DeadLetter == "" || r.Identity() != s.Identity || r.Window != rule.Window {
		b.Fatalf("%s is read as %v", s.WithDeadLetter, r)
	}
	if r := kept.IdempotencyKeys[0]; r.Comparison() != rule.Comparison() || r.Ignore != s.Ignore || r.Compare != s.Compare || r.DeadLetter != "t-skipped" {
		b.Errorf("%s is not the manual's whole rule", s.WithDeadLetter)
	}
	id, err := identity.Parse(rule.Identity())
	b.must(err)
	if rule.Window == 0 {
		rule.Window = cfg.IdempotencyWindow
	}
	auditor, err := scan.NewAuditor(b.Context(), topic, scan.Options{Identity: id, Registry: o.Registry, Deliveries: o.Deliveries, Window: rule.Window, Memory: 1 << 20})
	b.must(err)
	defer auditor.Close()
	for batch, err := range topic.Batches(b.Context()) {
		b.must(err)
		b.must(auditor.Add(b.Context(), batch))
	}
	r, err := auditor.Result()
	if b.must(err); r.Rule.LeftOut != int64(s.Duplicates) || r.Records-r.WithoutID-r.Aborted-r.Open != int64(s.WithID) {
		b.Errorf("the proxy's code counts otherwise:\n%v", r)
	}
}

// facts returns the advice as words, such as rule=json:id, doubt=few, warning=json:x and json:ts=time.
func facts(a *Advice) (all []string) {
	if s := a.Suggestion; s == nil {
		all = append(all, "none="+a.NoRule.Code)
	} else {
		all = append(all, "rule="+s.Identity, fmt.Sprint("sure=", s.Sure))
		for _, d := range s.Doubts {
			all = append(all, "doubt="+d.Code)
		}
	}
	for _, s := range a.Others {
		all = append(all, "other="+s.Identity)
	}
	for _, w := range a.Warnings {
		all = append(all, "warning="+w.Identity)
		for _, part := range w.DifferIn {
			all = append(all, "differ="+part)
		}
	}
	for _, r := range a.Refused {
		all = append(all, r.Identity+"="+r.Code)
	}
	return all
}

func (b *broker) expect(a *Advice, want string) {
	b.Helper()
	for fact := range strings.FieldsSeq(want) {
		if !slices.Contains(facts(a), fact) {
			b.Errorf("%s is not among %v", fact, facts(a))
		}
	}
}
