// Package audited makes and reads topics for the tests of internal/audit and internal/skipped.
package audited

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Main runs a package's tests, and fails if they leave a goroutine behind. It returns the exit code.
func Main(m *testing.M) int {
	code := kafka.Main(m)
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	return code
}

// Cluster starts an embedded cluster and a client. Both end with the test.
func Cluster(t testing.TB, opts ...kfake.Opt) (*kfake.Cluster, *kgo.Client) {
	t.Helper()
	cluster, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(2)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster, Client(t, cluster)
}

// Client returns a client that writes to the partitions that its records name.
func Client(t testing.TB, cluster *kfake.Cluster, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(cluster.ListenAddrs()...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// Context returns a context that ends with the test, or after half a minute.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// CreateTopic creates a topic, and waits until it can be read.
func CreateTopic(t testing.TB, client *kgo.Client, name string, partitions int32, configs map[string]*string) {
	t.Helper()
	if _, err := kadm.NewClient(client).CreateTopic(Context(t), partitions, 1, configs, name); err != nil {
		t.Fatal(err)
	}
	// Real brokers learn of it a moment later.
	var err error
	if !wait.For(wait.Limit, func() bool {
		_, err = audit.OpenTopic(Context(t), client, name, audit.Selection{})
		return err == nil
	}) {
		t.Fatal(err)
	}
}

// Produce writes each record in a batch of its own, and waits for all of them.
func Produce(t testing.TB, client *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	for _, r := range records {
		// franz-go keeps a record's first context. A record that is sent again would have what is left of that deadline.
		r.Context = Context(t)
		if err := client.ProduceSync(r.Context, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// Open opens a topic for reading.
func Open(t testing.TB, client *kgo.Client, name string, s audit.Selection) *audit.Topic {
	t.Helper()
	topic, err := audit.OpenTopic(Context(t), client, name, s)
	if err != nil {
		t.Fatal(err)
	}
	return topic
}

// ReadAll returns all records of an open topic.
func ReadAll(t testing.TB, topic *audit.Topic) (es []audit.Entry) {
	t.Helper()
	for e, err := range topic.Entries(Context(t)) {
		if err != nil {
			t.Fatal(err)
		}
		es = append(es, e)
	}
	return es
}
