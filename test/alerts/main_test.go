// Package alerts plays incidents before a real Prometheus, which has the rules that Helm renders from the chart, and an
// Alertmanager with the manual's route. No time is scaled, since Oncegate has delays of its own. Instead the incidents
// run side by side, each in its own namespace. `make alerts` runs it.
package alerts

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/oncegate/oncegate/test/kit/gate"
)

var (
	full   = flag.Bool("full", false, "run the tests; they take some minutes")
	binary string
)

func TestMain(m *testing.M) {
	if flag.Parse(); !*full {
		fmt.Println("these tests run only with -full")
		return
	}
	os.Exit(gate.Main(m, &binary))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
