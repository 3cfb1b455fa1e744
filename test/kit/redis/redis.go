// Package redis runs real servers of Redis, Valkey and Kvrocks for tests.
package redis

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Server is a server that keeps its port and its data over restarts. Killing it loses
// nothing that it has acknowledged.
type Server struct {
	*process.Process
	Addr     string
	Password string // for the test's own commands; the test sets it

	engine  Engine
	program string
	dir     string
	args    []string
}

// Start runs a server of the chosen engine until the test ends. args are further settings of Redis,
// such as "--maxmemory", "1mb". Kvrocks has other settings, so it skips a test that has any.
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	if Chosen() == Kvrocks && len(args) > 0 {
		t.Skip("the test needs settings that Kvrocks does not have")
	}
	s := prepare(t, Chosen())
	s.args = slices.Concat(s.args, s.engine.settings(s.dir), args)
	s.Restart(t)
	return s
}

// Launch runs a server outside of a test. It keeps its data in dir. The caller must kill it.
func (e Engine) Launch(dir string, args ...string) (*Server, error) {
	program, err := e.Program()
	if err != nil {
		return nil, err
	}
	s, err := newServer(e, program, dir)
	if err != nil {
		return nil, err
	}
	s.args = slices.Concat(s.args, e.settings(dir), args)
	return s, s.launch()
}

// StartSentinel runs a Sentinel that watches a master by the name of main, and replaces it by one
// of its replicas if it is down. All of them have the same password, which may be empty.
func StartSentinel(t testing.TB, master *Server, password string) *Server {
	t.Helper()
	engine := master.engine
	if engine == Kvrocks { // it has no Sentinel of its own
		engine = Redis
	}
	s := prepare(t, engine)
	host, port, _ := net.SplitHostPort(master.Addr)
	text := fmt.Sprintf("sentinel monitor main %s %s 1\nsentinel down-after-milliseconds main 500\nsentinel failover-timeout main 5000\n", host, port)
	if password != "" {
		text += fmt.Sprintf("sentinel auth-pass main %s\n", password)
	}
	file := filepath.Join(s.dir, "sentinel.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s.args = append([]string{file, "--sentinel", "--requirepass", password, "--dir", s.dir}, s.args...)
	s.Restart(t)
	return s
}

func prepare(t testing.TB, e Engine) *Server {
	t.Helper()
	program, err := e.Program()
	if e == Redis { // the others were asked for, and must not be skipped
		kafka.RequireTools(t, err)
	} else if err != nil {
		t.Fatal(err)
	}
	s, err := newServer(e, program, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if s.Process != nil {
			s.Kill()
		}
	})
	return s
}

func newServer(e Engine, program, dir string) (*Server, error) {
	port, err := kafka.FreePorts(1)
	args := []string{"--port", fmt.Sprint(port), "--bind", "127.0.0.1"}
	return &Server{Addr: fmt.Sprintf("127.0.0.1:%d", port), engine: e, program: program, dir: dir, args: args}, err
}

// Restart runs the server again, and waits until it answers. It must not be running.
func (s *Server) Restart(t testing.TB) {
	t.Helper()
	if err := s.launch(); err != nil {
		t.Fatal(err)
	}
}

func (s *Server) launch() error {
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(s.program, s.args...)
	cmd.Stdout, cmd.Stderr = log, log
	started, err := process.Start(cmd)
	if err != nil {
		return err
	}
	s.Process = started
	if !wait.For(wait.Limit, func() bool { return !s.Running() || s.answers() }) || !s.Running() {
		s.Kill()
		text, _ := os.ReadFile(log.Name())
		return fmt.Errorf("%s does not answer:\n%s", s.engine, text)
	}
	return nil
}

// answers reports whether the server can be used, or asks for a password.
func (s *Server) answers() bool {
	conn, err := net.DialTimeout("tcp", s.Addr, time.Second)
	if err != nil {
		return false
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Second))
	fmt.Fprint(conn, "PING\r\n")
	line, _ := bufio.NewReader(conn).ReadString('\n')
	return line == "+PONG\r\n" || len(line) > 7 && line[:7] == "-NOAUTH"
}

// Empty removes the data of a server that is not running.
func (s *Server) Empty(t testing.TB) {
	t.Helper()
	if err := os.RemoveAll(s.Data()); err != nil {
		t.Fatal(err)
	}
}

// Data returns the folder that holds the server's keys.
func (s *Server) Data() string { return filepath.Join(s.dir, s.engine.data()) }

// Redialing is the function in which the client library waits for a server that is down. It outlives
// its client by up to a second, which is no leak.
const Redialing = "github.com/redis/go-redis/v9/internal/pool.(*ConnPool).tryDial"

// Vanish makes the server look like a machine that is gone: it answers nothing, and new connections hang.
func (s *Server) Vanish(t testing.TB) {
	t.Helper()
	s.Signal(syscall.SIGSTOP)
	wait.Until(t, "the server has stopped", s.Stopped)
	// The kernel accepts connections for a stopped process until its queue is full. That has room for 511.
	for range 1024 {
		conn, err := net.DialTimeout("tcp", s.Addr, 300*time.Millisecond)
		if err != nil {
			return
		}
		t.Cleanup(func() { conn.Close() })
	}
	t.Fatalf("%s still accepts connections", s.Addr)
}
