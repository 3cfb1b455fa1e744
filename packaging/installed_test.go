package packaging_test

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
)

const (
	records = 300
	// lostAcks loses Kafka's acknowledgement of about every tenth request, which it has stored.
	lostAcks = "seed=1 limit=20 lose-ack=0.1"
)

// The Debian package and the archive do the main job outside the checkout: acknowledgements get
// lost, and real Kafka stores each record once. They are built from the files as they are,
// committed or not.
func TestInstalled_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	kafka.Require(t)
	kafka.RequireTools(t, kafka.Tool("dpkg-deb"))
	const version, commit = "1.2.3-dev", "0123456789ab"
	dist, system, home := t.TempDir(), t.TempDir(), t.TempDir()
	output(t, "./packages.sh", dist, version, commit, "linux/"+runtime.GOARCH)
	name := "oncegate_" + version + "_linux_" + runtime.GOARCH
	output(t, "dpkg-deb", "--extract", filepath.Join(dist, "oncegate_"+version+"_"+runtime.GOARCH+".deb"), system)
	output(t, "tar", "-C", home, "-xzf", filepath.Join(dist, name+".tar.gz"))

	cluster := kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1})
	t.Run("control", func(t *testing.T) {
		plan := kafka.Plan(t, lostAcks)
		cluster.Break(t, plan)
		if stored := sendAndRead(t, cluster, cluster.FaultyBootstrap()[0], plan); len(stored) <= records {
			t.Errorf("Kafka alone has stored %d of %d records, so the faults prove nothing", len(stored), records)
		}
	})
	for _, c := range []struct{ name, binary, manual string }{
		{"package", filepath.Join(system, "usr/bin/oncegate"), filepath.Join(system, "usr/share/doc/oncegate")},
		{"archive", filepath.Join(home, name, "oncegate"), filepath.Join(home, name)},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if got := output(t, c.binary, "version"); !strings.Contains(got, version+" ("+commit+")") {
				t.Errorf("the binary is %s", got)
			}
			if _, err := os.Stat(filepath.Join(c.manual, "docs/operating.md")); err != nil {
				t.Error(err)
			}
			for _, folder := range []string{"cmd", "dedup", "internal", "proxy", "test"} {
				if _, err := os.Stat(filepath.Join(c.manual, folder)); err == nil {
					t.Errorf("files of %s/ are shipped", folder)
				}
			}

			plan := kafka.Plan(t, lostAcks)
			cluster.Break(t, plan)
			g := gate.Start(t, c.binary, cluster.FaultyBootstrap(), "127.0.0.1", "STATE_DIR="+t.TempDir())
			var want []int
			for i := range records {
				want = append(want, i)
			}
			if stored := sendAndRead(t, cluster, g.Bootstrap(), plan); !slices.Equal(stored, want) {
				t.Errorf("Kafka has stored %d records, not each of %d once and in order: %v", len(stored), records, stored)
			}
		})
	}
}

// sendAndRead sends numbered records without idempotence to a new topic, and returns the numbers
// that Kafka has stored. The plan must have lost some acknowledgements by then.
func sendAndRead(t *testing.T, cluster *kafka.Cluster, bootstrap string, plan *faults.Plan) (stored []int) {
	topic := filepath.Base(t.Name())
	cluster.CreateTopic(t, topic, 1, nil)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic(topic), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for i := range records {
		if err := producer.ProduceSync(ctx, kgo.StringRecord(strconv.Itoa(i))).FirstErr(); err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
	}
	if plan.Count() < 5 {
		t.Errorf("only %d acknowledgements got lost", plan.Count())
	}

	cluster.AwaitStored(t, topic)
	ends, err := cluster.Admin().ListEndOffsets(ctx, topic)
	if err != nil || ends.Error() != nil {
		t.Fatal(err, ends.Error())
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap()...), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	for int64(len(stored)) < ends[topic][0].Offset {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			n, err := strconv.Atoi(string(r.Value))
			if err != nil {
				t.Fatal(err)
			}
			stored = append(stored, n)
		}
	}
	t.Logf("%d records were sent, %d acknowledgements got lost, and %d records are stored", records, plan.Count(), len(stored))
	return stored
}
