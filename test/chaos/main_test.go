// Package chaos breaks everything between producers and real Kafka, at chosen moments of a
// Produce request's way. Then it compares the log with what the producers sent, and with
// the answers that they got.
//
// In every cell of the matrix, three kinds of producers write through Oncegate. Each kind
// has a control, which writes at the same time through an Oncegate without deduplication.
// The same fault strikes all of them at the same instant. Many messages are equal, and some
// producers share a client id or live only for one message. If a control stored nothing
// twice, the cell proves nothing, and its line says so.
//
// "track" sends a producer id, and has up to five requests in flight. "stamp" sends none, and has one,
// so that the client itself keeps the order. "crowd" is four producers without a producer id that share
// a client id. Before a fault strikes, proxies hold a request of every producer at the chosen moment.
//
// The tests run only some of the cells, since the simulation has each fault at each moment. -only .
// runs all, which takes 35 minutes.
//
// The tests run in their own network namespace, so that they can drop packets. For that,
// the test binary starts itself again.
package chaos

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

var (
	seed      = flag.Uint64("seed", 1, "seed of all random choices")
	only      = flag.String("only", "", "run the cells of the matrix whose names match this `pattern`, instead of the test's own")
	times     = flag.Int("times", 1, "run the chosen cells this often, on the same cluster")
	histories = flag.String("histories", "", "keep the histories and logs of all runs in this `folder`")
	minutes   = flag.Int("minutes", 0, "run the soak test for this many `minutes`")
)

// inside is the variable that is set if the binary runs in its own network namespace.
const inside = "CHAOS_NAMESPACE"

func TestMain(m *testing.M) {
	flag.Parse()
	if missing() == nil && os.Getenv(inside) == "" {
		os.Exit(again())
	}
	if os.Getenv(inside) != "" {
		if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "the namespace's loopback: %v\n%s", err, out)
			os.Exit(1)
		}
	}
	os.Exit(gate.Main(m, &binary))
}

// binary is the path of Oncegate's binary.
var binary string

// missing returns an error that names what the tests need but this machine lacks.
func missing() error {
	err := errors.Join(kafka.Available(), kafka.Tool("ip"), kafka.Tool("iptables"))
	if os.Getuid() != 0 {
		err = errors.Join(err, errors.New("network namespaces need root"))
	}
	return err
}

// again runs this binary in a new network namespace, and returns its exit code.
func again() int {
	if err := fetch(); err != nil { // inside the namespace, Maven has no network
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		fmt.Fprintln(os.Stderr, "in a network namespace:", err)
		return 1
	}
	return cmd.ProcessState.ExitCode()
}
