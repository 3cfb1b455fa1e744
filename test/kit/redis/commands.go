package redis

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	client "github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/test/kit/wait"
)

// Tests ask a server through these methods. A package that imports go-redis itself takes seconds longer to compile.

func (s *Server) send(command ...any) (any, error) {
	c := client.NewClient(&client.Options{
		Addr: s.Addr, Password: s.Password, ReadTimeout: wait.Limit, MaxRetries: -1, DialerRetries: 1, Protocol: 2, DisableIdentity: true,
	})
	defer c.Close()
	return c.Do(context.Background(), command...).Result()
}

func (s *Server) mustSend(t testing.TB, command ...any) any {
	t.Helper()
	answer, err := s.send(command...)
	if err != nil {
		t.Fatalf("%v: %v", command, err)
	}
	return answer
}

// Ask sends a command, and returns the answer as text.
func (s *Server) Ask(command ...any) (string, error) {
	answer, err := s.send(command...)
	return fmt.Sprint(answer), err
}

// Do is Ask for a command that must succeed.
func (s *Server) Do(t testing.TB, command ...any) string {
	t.Helper()
	return fmt.Sprint(s.mustSend(t, command...))
}

// Await waits until the answer to a command contains a text.
func (s *Server) Await(t testing.TB, text string, command ...any) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("%s answers %v with %s", s.Addr, command, text), func() bool {
		answer, _ := s.Ask(command...)
		return strings.Contains(answer, text)
	})
}

// Keys returns the names that match a pattern.
func (s *Server) Keys(t testing.TB, pattern string) (names []string) {
	t.Helper()
	for _, name := range s.mustSend(t, "keys", pattern).([]any) {
		names = append(names, name.(string))
	}
	return names
}

// Get returns the value of a key, or "" if it can't be read.
func (s *Server) Get(name string) string {
	answer, _ := s.send("get", name)
	value, _ := answer.(string)
	return value
}

// TTL returns how long a key still lives. It is negative if the key is missing, or lives for ever.
func (s *Server) TTL(t testing.TB, name string) time.Duration {
	t.Helper()
	return time.Duration(s.mustSend(t, "pttl", name).(int64)) * time.Millisecond
}
