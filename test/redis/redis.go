// Package redis runs real Redis servers for tests.
package redis

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kafka"
	"github.com/oncegate/oncegate/test/process"
	"github.com/oncegate/oncegate/test/wait"
)

// Server is a Redis server that keeps its port and its data over restarts. Killing it loses
// nothing that it has acknowledged.
type Server struct {
	*process.Process
	Addr string

	dir  string
	args []string
}

// Start runs a server until the test ends. args are further settings, such as "--maxmemory", "1mb".
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	s := prepare(t, args...)
	s.Restart(t)
	return s
}

// StartSentinel runs a Sentinel that watches a master by the name of main, and replaces it by one
// of its replicas if it is down. All of them have the same password.
func StartSentinel(t testing.TB, master *Server, password string) *Server {
	t.Helper()
	s := prepare(t, "--sentinel", "--requirepass", password)
	host, port, _ := net.SplitHostPort(master.Addr)
	text := fmt.Sprintf("sentinel monitor main %s %s 1\nsentinel down-after-milliseconds main 500\nsentinel failover-timeout main 5000\nsentinel auth-pass main %s\n", host, port, password)
	file := filepath.Join(s.dir, "sentinel.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s.args = append([]string{file}, s.args...)
	s.Restart(t)
	return s
}

func prepare(t testing.TB, args ...string) *Server {
	t.Helper()
	kafka.RequireTools(t, kafka.Tool("redis-server"))
	port, err := kafka.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	s := &Server{Addr: fmt.Sprintf("127.0.0.1:%d", port), dir: dir}
	s.args = append([]string{"--port", fmt.Sprint(port), "--bind", "127.0.0.1", "--dir", dir, "--logfile", filepath.Join(dir, "log")}, args...)
	if len(args) == 0 || args[0] != "--sentinel" {
		s.args = append(s.args, "--save", "", "--appendonly", "yes", "--appendfsync", "no")
	}
	t.Cleanup(func() {
		if s.Process != nil {
			s.Kill()
		}
	})
	return s
}

// Restart runs the server again, and waits until it answers. It must not be running.
func (s *Server) Restart(t testing.TB) {
	t.Helper()
	var err error
	if s.Process, err = process.Start(exec.Command("redis-server", s.args...)); err != nil {
		t.Fatal(err)
	}
	if !wait.For(wait.Limit, s.answers) {
		text, _ := os.ReadFile(filepath.Join(s.dir, "log"))
		t.Fatalf("redis-server does not answer after %v:\n%s", wait.Limit, text)
	}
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
	if err := os.RemoveAll(filepath.Join(s.dir, "appendonlydir")); err != nil {
		t.Fatal(err)
	}
}
