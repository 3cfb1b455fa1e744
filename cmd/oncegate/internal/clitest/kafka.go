package clitest

import (
	"context"
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Broker starts an embedded broker whose topics have one partition.
func Broker(t *testing.T, topics ...string) string {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topics...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster.ListenAddrs()[0]
}

// Producer returns a client, which is closed when the test ends.
func Producer(t *testing.T, broker string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(broker))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// Produce writes records to a topic, and waits for their acknowledgements.
func Produce(t *testing.T, client *kgo.Client, topic string, all ...kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	var copies []*kgo.Record
	for _, r := range all {
		r.Topic = topic
		copies = append(copies, &r)
	}
	if err := client.ProduceSync(ctx, copies...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// Cluster starts an embedded cluster of three brokers. names has pairs of an address and a name for it, which is the same in each run.
func Cluster(t *testing.T, opts ...kfake.Opt) (k *kfake.Cluster, names []string) {
	t.Helper()
	k, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(3), kfake.ClusterID("5L6g3nShT-eMCtK--X86sw"), kfake.SeedTopics(3, "orders", "payments"), kfake.MaxVersions(kversion.V3_9_0())}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	for i, addr := range k.ListenAddrs() {
		names = append(names, addr, fmt.Sprintf("kafka-%d:9092", i))
	}
	addrs := k.ListenAddrs()
	SetWithPorts(t, "UPSTREAM_BROKERS="+strings.Join(addrs[:min(2, len(addrs))], ","))
	return k, names
}

// Secured is an embedded cluster with TLS and logins. Its topic "orders" has one record.
type Secured struct {
	*kfake.Cluster
	Addr, CAFile string
}

// StartSecured starts a cluster whose user alice has the password private.
func StartSecured(t *testing.T, opts ...kfake.Opt) Secured {
	t.Helper()
	ca := secured.NewAuthority(t)
	opts = append(opts, kfake.TLS(ca.Server(t)), kfake.EnableSASL(),
		kfake.Superuser("PLAIN", "alice", "private"), kfake.Superuser("SCRAM-SHA-256", "alice", "private"), kfake.Superuser("SCRAM-SHA-512", "alice", "private"))
	k, _ := Cluster(t, opts...)
	client, err := kgo.NewClient(kgo.SeedBrokers(k.ListenAddrs()...), kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true}), kgo.SASL(plain.Auth{User: "alice", Pass: "private"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("a")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return Secured{k, k.ListenAddrs()[0], ca.CAFile()}
}

// Settings returns the proxy's settings for the cluster, and then more.
func (k Secured) Settings(more ...string) []string {
	return append([]string{
		"UPSTREAM_TLS=on", "UPSTREAM_TLS_CA_FILE=" + k.CAFile,
		"UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER=alice", "UPSTREAM_SASL_PASSWORD=private",
	}, more...)
}
