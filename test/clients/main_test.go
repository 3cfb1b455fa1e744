package clients

import (
	"flag"
	"os"
	"testing"

	"github.com/oncegate/oncegate/test/gate"
)

var (
	full        = flag.Bool("full", false, "run all libraries, codecs and Kafka versions")
	only        = flag.String("only", "", "with -full: only these libraries, separated by commas")
	onKafka     = flag.String("kafka", "", "with -full: only this Kafka version")
	withCodec   = flag.String("codec", "", "with -full: only these codecs, separated by commas")
	onlyStrike  = flag.String("strike", "", "only one of control, lost acks, sidecar restart, broker restart, Kafka without idempotence, own login")
	resultsFile = flag.String("results", "", "write the results to this file, a line of JSON for each; a partial run updates only its own results")
	update      = flag.Bool("update", false, "renew the table in test/results/clients.txt")
)

// binary is the path of Oncegate's binary, which is built once for the package.
var binary string

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(gate.Main(m, &binary))
}
