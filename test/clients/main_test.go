package clients

import (
	"flag"
	"os"
	"testing"

	"github.com/oncegate/oncegate/test/kit/gate"
)

var (
	full = flag.Bool("full", false, "run all libraries and codecs")
	only = flag.String("only", "", "with -full: only these libraries, separated by commas")
)

// binary is the path of Oncegate's binary, which is built once for the package.
var binary string

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(gate.Main(m, &binary))
}
