package stores

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/process"
)

// payerProgram is a program of the folder payers. Its arguments are a topic and some addresses. It has a producer for each address,
// and every other one is idempotent.
//
// Each line that it reads has the payments a second for each producer, or inPortions. It answers "SENT ACKNOWLEDGED FAILED". At
// the end of its input, it prints the ids that were acknowledged.
type payerProgram struct {
	in  io.WriteCloser
	out *bufio.Reader
}

// inPortions makes a producer send 300 payments, wait for their answers, and so on.
const inPortions = -1

// payers are the producers of a fleet: half with librdkafka, and half with Java.
type payers []payerProgram

func startPayers(t testing.TB, topic string, addrs []string) (all payers) {
	python, errPython := clients.Librdkafka.Installed()
	java, errJava := clients.Java.Installed()
	if err := errors.Join(errPython, errJava); err != nil {
		t.Fatal(err)
	}
	half := len(addrs) / 2
	for i, cmd := range []*exec.Cmd{
		exec.Command(filepath.Join(python, "venv", "bin", "python"), "payers/payers.py", topic),
		exec.Command("java", "-Xmx2g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(java, "jars", "*"), "payers/Payers.java", topic),
	} {
		cmd.Args = append(cmd.Args, addrs[i*half:][:half]...)
		all = append(all, startPayerProgram(t, cmd))
	}
	return all
}

func startPayerProgram(t testing.TB, cmd *exec.Cmd) payerProgram {
	in, errIn := cmd.StdinPipe()
	answers, out, errOut := os.Pipe()
	if err := errors.Join(errIn, errOut); err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd.Stdout = out
	p, err := process.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		answers.Close()
	})
	return payerProgram{in, bufio.NewReader(answers)}
}

// payments counts what has happened so far.
type payments struct{ sent, acknowledged, failed int }

func (p payments) backlog() int { return p.sent - p.acknowledged - p.failed }

// sendAt sets the rate of each producer.
func (all payers) sendAt(t testing.TB, rate int) (sum payments) {
	for _, p := range all {
		var one payments
		fmt.Fprintln(p.in, rate)
		if _, err := fmt.Fscanln(p.out, &one.sent, &one.acknowledged, &one.failed); err != nil {
			t.Fatalf("a client has ended: %v", err)
		}
		sum = payments{sum.sent + one.sent, sum.acknowledged + one.acknowledged, sum.failed + one.failed}
	}
	return sum
}

// end returns the ids that were acknowledged.
func (all payers) end(t testing.TB) (ids []string) {
	for _, p := range all {
		p.in.Close()
		text, err := io.ReadAll(p.out)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, strings.Fields(string(text))...)
	}
	return ids
}
