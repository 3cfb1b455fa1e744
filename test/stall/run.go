//go:build unix

package main

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"syscall"
	"time"

	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/stall/hesitate"
)

// test is one test of a compiled package.
type test struct {
	folder, binary, name string
	takes                time.Duration // without stalls
	random               *dice.Dice
}

// run runs the test with these odds of a delay, and suspends it at each moment. Moments count from the test's start, without
// the stalls. An error has the test's output.
func (t *test) run(seed int, odds uint, moments []time.Duration) (took time.Duration, err error) {
	cmd := exec.Command(t.binary, "-test.v", "-test.timeout=3m", "-test.run=^"+t.name+"$")
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	cmd.Dir, cmd.Stderr = t.folder, cmd.Stdout
	cmd.Env = append(cmd.Environ(), fmt.Sprint(hesitate.Setting, "=", odds), fmt.Sprint(hesitate.SeedSetting, "=", seed))
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	out := bufio.NewReader(pipe)
	out.Peek(1) // the test begins by printing its name
	began, ended := time.Now(), make(chan struct{})
	go func() {
		var last time.Duration
		for _, moment := range moments {
			select {
			case <-ended:
				return
			case <-time.After(moment - last):
			}
			cmd.Process.Signal(syscall.SIGSTOP)
			time.Sleep(*length)
			cmd.Process.Signal(syscall.SIGCONT)
			last = moment
		}
	}()
	said, _ := io.ReadAll(out)
	took = time.Since(began)
	close(ended)
	if err := cmd.Wait(); err != nil {
		return took, fmt.Errorf("%w, with stalls at %v\n%s", err, moments, said)
	}
	return took, nil
}
