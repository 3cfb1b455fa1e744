// Package e2e tests Oncegate's own binary between real clients and real Kafka.
// Every fault test has a control run, directly to Kafka with idempotence off. It must show
// duplicates: if a fault causes none there, the test proves nothing.
package e2e

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// newest is the cluster for all tests that don't start their own, and end no broker.
var newest = kafka.SharedCluster{Options: kafka.Options{Version: kafka.Chosen(), Brokers: 3, Steady: true}}

// mortal is the cluster for tests that end a broker. The others notice that within seconds.
var mortal = kafka.SharedCluster{Options: kafka.Options{Version: kafka.Chosen(), Brokers: 3}}

func TestMain(m *testing.M) {
	if text := os.Getenv(jobVariable); text != "" {
		if err := doJob(text); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	flag.Parse()
	var buildFlags []string
	if tier.HasRaceDetector || tier.AreNamed() { // `make test` leaves the race detector to CI
		buildFlags = []string{"-race"}
	}
	os.Exit(gate.Main(m, &binary, buildFlags...))
}

// newTopic creates a topic for the test, with three partitions on three brokers. A record
// counts as stored when two brokers have it.
func newTopic(t *testing.T, c *kafka.Cluster) string {
	t.Helper()
	return newTopicOf(t, c, partitions)
}

func newTopicOf(t *testing.T, c *kafka.Cluster, partitions int32) string {
	t.Helper()
	name := topicName(t)
	c.CreateTopic(t, name, partitions, nil)
	return name
}

func topicName(t *testing.T) string {
	name := strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' {
			return r
		}
		return '-'
	}, t.Name())
	return fmt.Sprintf("%s-%d", name, time.Now().UnixNano()%1e9) // -count=2
}

const partitions = 3
