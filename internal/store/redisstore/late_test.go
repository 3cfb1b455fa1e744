package redisstore

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// delayHeartbeat makes a relay hang up on the next heartbeat, and lets some more succeed. The result delivers the first.
func delayHeartbeat(t *testing.T, s *opened, store *service) (deliver func()) {
	var held atomic.Pointer[[]string]
	store.behave(func(_ int, command []string) []string {
		isHeartbeat := command[0] != "get" && slices.Contains(command, s.single.heartbeat)
		if isHeartbeat && held.CompareAndSwap(nil, new(withMSETEX(command))) {
			return nil
		}
		return withMSETEX(command)
	})
	for range 4 {
		s.checkHealth(t.Context())
	}
	return func() {
		var words []any
		for _, word := range *held.Load() {
			words = append(words, word)
		}
		store.Ask(words...) // it may answer that it has set nothing
	}
}

func TestALateHeartbeatIsNoLoss(t *testing.T) {
	t.Parallel()
	for events, want := range map[string]uint64{
		"late":              0,
		"flush late":        1,
		"late flush":        1,
		"late save restart": 1, // the server may as well have gone back to that moment
		"lower":             1, // the control
	} {
		for _, change := range []func(*Config){nil, allowMSETEX} {
			store := startService(t)
			s := byHand(t, change, store.addr)
			deliver := delayHeartbeat(t, s, store)
			for event := range strings.FieldsSeq(events) {
				switch event {
				case "late":
					newest := store.Do(t, "exists", s.single.heartbeat) == "1"
					deliver()
					if newest && store.Do(t, "get", s.single.heartbeat) != fmt.Sprint(s.single.late[0]) {
						t.Fatalf("%s: the late heartbeat has changed nothing", events)
					}
				case "flush":
					store.Do(t, "flushall")
				case "lower":
					store.Do(t, "decr", s.single.heartbeat)
				case "save":
					store.Ask("save") // Kvrocks has no need of it
				case "restart":
					store.Kill()
					store.Restart(t)
				}
			}
			s.checkHealth(t.Context())
			s.checkHealth(t.Context())
			if stats := s.Stats(); stats.Losses != want || stats.Down {
				t.Errorf("%s, with MSETEX %t: %+v", events, s.cfg.MSETEX, stats)
			}
		}
	}
}

// The server reads nothing, so a long command stays in the kernel of this machine. The test runs alone: a process that another
// test starts has a copy of the socket for a moment, which would keep it open.
func TestNothingIsSentAfterAConnectionIsClosed(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	s := &backend{patience: newPatience(time.Second)}
	l, err := s.connect(t.Context(), server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	l.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	written, _ := l.Write(make([]byte, 64<<20))
	l.Close()
	conn, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if arrived, _ := io.Copy(io.Discard, conn); arrived >= int64(written) {
		t.Errorf("%d bytes were written, and %d have arrived", written, arrived)
	}
}
