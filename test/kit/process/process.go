// Package process runs programs that tests can kill and pause. They end at the latest when
// the test binary ends.
package process

import (
	"os/exec"
	"runtime"
	"syscall"
	"time"
)

// Process is a running program, or one that has ended.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended
	err  error         // the result of cmd.Wait; valid once done is closed
}

// Start starts a command.
func Start(cmd *exec.Cmd) (*Process, error) {
	cmd.SysProcAttr = dieWithParent()
	p := &Process{cmd: cmd, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		defer close(p.done)
		// The thread must live as long as the process: see dieWithParent.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
		}
	}()
	return p, <-started
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal. It does nothing if the process has ended.
func (p *Process) Signal(s syscall.Signal) { p.cmd.Process.Signal(s) }

// Kill ends the process immediately (SIGKILL) and waits until it has ended.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.done
}

// Terminate sends SIGTERM and waits until the process has ended, but not longer than timeout.
// It reports whether the process has ended. A paused process is resumed.
func (p *Process) Terminate(timeout time.Duration) bool {
	p.Signal(syscall.SIGTERM)
	p.Signal(syscall.SIGCONT)
	select {
	case <-p.done:
		return true
	case <-time.After(timeout):
		return false
	}
}

// Running reports whether the process exists. This is also true while it is paused.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Err returns the error with which the process has ended. It is nil if the exit code is 0 or
// the process still runs.
func (p *Process) Err() error {
	if p.Running() {
		return nil
	}
	return p.err
}
