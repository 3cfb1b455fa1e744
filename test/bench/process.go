package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncegate/oncegate/test/bench/load"
	"github.com/oncegate/oncegate/test/kit/process"
)

// program is a running process that is measured from outside.
type program struct {
	*process.Process
	pid int
	log string // file
}

// run starts a command, on the given CPUs if any are named.
func run(cmd *exec.Cmd, cpus string) (*program, error) {
	if cpus != "" {
		taskset, err := exec.LookPath("taskset")
		if err != nil {
			return nil, fmt.Errorf("pinning needs taskset: %w", err)
		}
		cmd.Path, cmd.Args = taskset, append([]string{"taskset", "-c", cpus, cmd.Path}, cmd.Args[1:]...)
	}
	log, err := os.CreateTemp("", "oncegate-bench-*.log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	if cmd.Stderr = log; cmd.Stdout == nil {
		cmd.Stdout = log
	}
	p, err := process.Start(cmd)
	if err != nil {
		os.Remove(log.Name())
		return nil, err
	}
	return &program{Process: p, pid: cmd.Process.Pid, log: log.Name()}, nil
}

// end kills the process.
func (p *program) end() {
	p.Kill()
	os.Remove(p.log)
}

// ready waits until a client can find the topic through the program.
func (p *program) ready(addr, topic string) error {
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		_, err := load.Leader(addr, topic)
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) || !p.Running() {
			return fmt.Errorf("it did not become ready: %w%s", err, p.said())
		}
	}
}

// said returns the end of the program's output, on new lines.
func (p *program) said() string {
	if p == nil {
		return ""
	}
	log, _ := os.ReadFile(p.log)
	return "\n" + string(bytes.TrimSpace(log[max(0, len(log)-2000):]))
}

// cpu returns the CPU time of all threads, user and system. The kernel's clock for the
// process is more precise than /proc/PID/stat, which counts in steps of 10 ms. Without a program, it is 0.
func (p *program) cpu() time.Duration {
	if p == nil {
		return 0
	}
	var used unix.Timespec
	clock := int32(^p.pid<<3 | 2) // CPUCLOCK_SCHED, as clock_getcpuclockid(3) makes it
	if err := unix.ClockGettime(clock, &used); err != nil {
		return 0
	}
	return time.Duration(used.Nano())
}

// resident returns the memory in use, in bytes: now, and the peak since the last
// resetPeak.
func (p *program) resident() (now, peak int64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid))
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		kib, _ := strconv.ParseInt(f[1], 10, 64)
		switch f[0] {
		case "VmRSS:":
			now = kib << 10
		case "VmHWM:":
			peak = kib << 10
		}
	}
	return now, peak
}

// resetPeak resets the peak of resident.
func (p *program) resetPeak() {
	os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", p.pid), []byte("5"), 0)
}

// ownCPU returns the CPU time of this process, which makes the load.
func ownCPU() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// cpusOf returns the CPUs that a process may run on.
func cpusOf(pid int) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(text)) {
		if list, ok := strings.CutPrefix(line, "Cpus_allowed_list:"); ok {
			return strings.TrimSpace(list)
		}
	}
	return "unknown"
}
