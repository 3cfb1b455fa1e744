package clients

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// program is a run of a library's program.
type program struct {
	library string
	cmd     *exec.Cmd
	stderr  bytes.Buffer
	read    chan struct{} // closed when its output has ended
}

// program returns a run of the installed program. When ctx ends, the program is killed,
// with all processes that it has started.
func (l Library) program(ctx context.Context, args ...string) (*program, error) {
	dir, err := l.Installed()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, l.run[0], append(l.run[1:len(l.run):len(l.run)], args...)...)
	if strings.Contains(l.run[0], "/") {
		cmd = exec.CommandContext(ctx, filepath.Join(dir, l.run[0]), append(l.run[1:len(l.run):len(l.run)], args...)...)
	}
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), l.env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 5 * time.Second
	p := &program{library: l.Name, cmd: cmd, read: make(chan struct{})}
	cmd.Stderr = &p.stderr
	return p, nil
}

// start calls on for each line that the program prints.
func (p *program) start(on func(line string)) error {
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := p.cmd.Start(); err != nil {
		return err
	}
	go func() {
		defer close(p.read)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			on(lines.Text())
		}
	}()
	return nil
}

// wait returns when the program has ended.
func (p *program) wait() error {
	<-p.read
	if err := p.cmd.Wait(); err != nil {
		text := p.stderr.String()
		return fmt.Errorf("%s: %w\n%s", p.library, err, text[max(0, len(text)-4000):])
	}
	return nil
}
