package recipes

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// side is a way to Kafka. Both sides have topics of their own.
type side struct {
	name      string
	bootstrap string
}

// The indexes of the sides.
const (
	alone = iota
	gated
)

// gates are the Oncegates of the test that runs. If one ends, waiting is in vain.
var gates []*gate.Gate

// sides starts an Oncegate with these settings, and returns the control and the way through it.
func sides(t *testing.T, c *kafka.Cluster, settings []string) [2]side {
	t.Helper()
	g := gate.Start(t, binary, c.Bootstrap(), "127.0.0.1", append([]string{"LOG_LEVEL=warn"}, settings...)...)
	gates = append(gates, g)
	t.Cleanup(func() {
		gates = gates[:len(gates)-1]
		checkNoConflicts(t, c)
		if warnings := g.Log(t); warnings != "" {
			t.Logf("Oncegate's warnings:\n%s", warnings)
		}
	})
	return [2]side{alone: {"alone", c.Bootstrap()[0]}, gated: {"gated", g.Bootstrap()}}
}

// checkNoConflicts fails if Oncegate has kept a conflict. The programs send only true repeats, so their recipe must know them.
func checkNoConflicts(t *testing.T, c *kafka.Cluster) {
	for _, name := range takeConflicts(t, c) {
		t.Errorf("true repeats have counted as conflicts, and are in %s", name)
	}
}

// expectConflicts ends a run of which the page says that it has conflicts.
func expectConflicts(t *testing.T, c *kafka.Cluster) {
	if len(takeConflicts(t, c)) == 0 {
		t.Error("no conflict was kept")
	}
}

// takeConflicts deletes the topics with conflicts, and returns their names.
func takeConflicts(t *testing.T, c *kafka.Cluster) []string {
	topics, err := c.Admin().ListTopics(context.Background())
	if err != nil {
		t.Error(err)
	}
	names := slices.DeleteFunc(topics.Names(), func(name string) bool { return !match.IsOwnLetters(name) })
	for _, name := range names {
		if _, err := c.Admin().DeleteTopic(context.Background(), name); err != nil {
			t.Error(err)
		}
	}
	return names
}

// topic reads a topic straight from Kafka.
type topic struct {
	name    string
	cluster *kafka.Cluster
	client  *kgo.Client
	records []*kgo.Record
}

func newTopic(t *testing.T, c *kafka.Cluster, name string, partitions int32, configs map[string]string) *topic {
	t.Helper()
	c.CreateTopic(t, name, partitions, configs)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.ConsumeTopics(name))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		if _, err := c.Admin().DeleteTopic(context.Background(), name); err != nil {
			t.Error(err)
		}
	})
	return &topic{name: name, cluster: c, client: client}
}

// read returns all records that the topic holds now.
func (tp *topic) read(t *testing.T) []*kgo.Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ends, err := tp.cluster.Admin().ListEndOffsets(ctx, tp.name)
	if err != nil || ends.Error() != nil {
		t.Fatalf("the end of %s: %v, %v", tp.name, err, ends.Error())
	}
	stored := 0
	for _, end := range ends[tp.name] {
		stored += int(end.Offset)
	}
	for len(tp.records) < stored {
		fetches := tp.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("reading %s: %v", tp.name, err)
		}
		tp.records = append(tp.records, fetches.Records()...)
	}
	return tp.records
}

// names returns the name of each record's event.
func (tp *topic) names(t *testing.T, name func(*kgo.Record) string) (all []string) {
	t.Helper()
	for _, r := range tp.read(t) {
		all = append(all, name(r))
	}
	return all
}

func value(r *kgo.Record) string { return string(r.Value) }

// header returns the last value of a record's header.
func header(r *kgo.Record, name string) (value string) {
	for _, h := range r.Headers {
		if h.Key == name {
			value = string(h.Value)
		}
	}
	return value
}
