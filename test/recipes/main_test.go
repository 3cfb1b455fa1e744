package recipes

import (
	"flag"
	"os"
	"testing"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

var (
	full   = flag.Bool("full", false, "install and run the recipes' programs")
	update = flag.Bool("update", false, "write the counts into the page's table")
)

var (
	binary string
	broker = kafka.SharedCluster{Options: kafka.Options{Version: kafka.V44, Brokers: 1}}
)

func TestMain(m *testing.M) {
	if flag.Parse(); !*full {
		os.Exit(m.Run())
	}
	os.Exit(gate.Main(m, &binary))
}

// begin skips the test without -full, or if Kafka or one of the tools is missing.
func begin(t *testing.T, tools ...string) *kafka.Cluster {
	t.Helper()
	if !*full {
		t.Skip("make recipes runs this test")
	}
	for _, tool := range tools {
		kafka.RequireTools(t, kafka.Tool(tool))
	}
	return broker.Get(t)
}
