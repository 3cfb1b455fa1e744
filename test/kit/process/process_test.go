package process

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestMain(m *testing.M) {
	if os.Getenv("PROCESS_TEST_CHILD") != "" {
		child()
	}
	goleak.VerifyTestMain(m)
}

// child is the main function of a test binary that starts a process and panics.
func child() {
	p, err := Start(exec.Command("sleep", "60"))
	if err != nil {
		panic(err)
	}
	fmt.Println(p.cmd.Process.Pid)
	panic("a test panics")
}

// If the test binary panics, its processes end.
func TestDiesWithParent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can do this")
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "PROCESS_TEST_CHILD=1")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Wait()
	ended := func() bool {
		// A process that has ended is a zombie until its new parent calls wait.
		state, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return err != nil || strings.Contains(string(state), ") Z ")
	}
	if wait.For(wait.Limit, ended) {
		return
	}
	syscall.Kill(pid, syscall.SIGKILL)
	t.Error("the process still runs after the test binary has panicked")
}

func TestEnds(t *testing.T) {
	start := func(script string) *Process {
		p, err := Start(exec.Command("sh", "-c", script))
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	trapped := t.TempDir() + "/trapped"
	stubborn := start("trap '' TERM; : >" + trapped + "; while :; do sleep 0.01; done")
	wait.Until(t, "it ignores SIGTERM", func() bool { _, err := os.Stat(trapped); return err == nil })
	if stubborn.Terminate(50*time.Millisecond) || !stubborn.Running() || stubborn.Err() != nil {
		t.Error("Terminate says that a process has ended which ignores SIGTERM")
	}
	stubborn.Kill()
	if stubborn.Running() || stubborn.Err() == nil {
		t.Errorf("after Kill: Running returns %v, Err returns %v", stubborn.Running(), stubborn.Err())
	}

	paused := start("exec sleep 60")
	paused.Signal(syscall.SIGSTOP)
	if !paused.Running() {
		t.Error("Running returns false for a paused process")
	}
	if !paused.Terminate(10 * time.Second) {
		t.Error("a paused process can't be terminated")
		paused.Kill()
	}

	if _, err := Start(exec.Command("no-such-program")); err == nil {
		t.Error("Start returned no error for a program that doesn't exist")
	}
}
