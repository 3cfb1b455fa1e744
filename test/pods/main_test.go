package pods

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// run.sh sets these. A folder has image.tar and charts/oncegate.
var (
	current = flag.String("current", "", "the folder with the image and the chart under test")
	earlier = flag.String("earlier", "", "the folder with those of an earlier release")
	clone   = flag.String("clone", "", "a clone from which the release under test can be published")
	app     = flag.String("app", "", "the archive with the application's image")
	fetch   = flag.Bool("fetch", false, "only download Kafka and Valkey")

	kubeconfig = os.Getenv("PODS_KUBECONFIG")
	host       = os.Getenv("PODS_HOST")
)

var brokers = kafka.SharedCluster{Options: kafka.Options{Version: kafka.V44, Brokers: 1, Steady: true}}

func TestMain(m *testing.M) {
	flag.Parse()
	if *fetch {
		_, err := redis.Valkey.Program()
		if err := errors.Join(err, kafka.Fetch(brokers.Options.Version)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(kafka.Main(m))
}

func needCluster(t *testing.T) {
	t.Helper()
	if *current == "" || kubeconfig == "" {
		t.Skip("NOT RUN: use `make pods`")
	}
}

// load gives the cluster's nodes the image under test, the application's, and any others.
func load(t *testing.T, others ...string) {
	t.Helper()
	needCluster(t)
	for _, archive := range append(others, filepath.Join(*current, "image.tar"), *app) {
		loadImage(t, archive)
	}
}

func loadImage(t *testing.T, archive string) {
	t.Helper()
	must(t, command("sh", "-c", os.Getenv("PODS_LOAD")+` "$0"`, archive))
}

// TestSidecar has the cases that share one release of the chart.
func TestSidecar(t *testing.T) {
	load(t)
	brokers.Get(t)
	release := newRelease(t, "injector")
	release.helm(t, "install", *current, "sidecar.redirect.enabled=true", "upstream.brokers={unused.invalid:9092}")
	awaitInjector(t, release.space)
	for _, c := range []struct {
		name  string
		run   func(*testing.T, *stage)
		short bool
	}{
		{"rollout", rollout, true},
		{"killed", killed, true},
		{"restart-without-kafka", restartWithoutKafka, true},
		{"job-without-kafka", jobWithoutKafka, true},
		{"job", jobCompletes, true},
		{"job-with-wrong-setting", jobWithWrongSetting, true},
		{"job-restart", jobRestart, false},
		{"quota", quota, true},
		{"shared-store", sharedStore, false},
		{"misspelt-store", misspeltStore, false},
		{"redirect", redirect, false},
		{"gateway", gateway, false},
	} {
		if c.short || !testing.Short() {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				c.run(t, newStage(t, c.name))
			})
		}
	}
}
