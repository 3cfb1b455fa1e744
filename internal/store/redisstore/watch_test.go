package redisstore

import (
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// byHand opens a Store that looks after the store only when the test calls tend.
func byHand(t *testing.T, change func(*Config), addrs ...string) *opened {
	t.Helper()
	s := open(t, change, addrs...)
	await(t, "the first look", func() bool { return s.since.Load() > 0 })
	s.stop()
	<-s.ended
	return s
}

// keep stores letters from an offset on, and waits until the store and the near cache know them.
func (s *opened) keep(t *testing.T, producer int64, letters string, offset int64) {
	t.Helper()
	s.store(t, producer, letters, offset)
	await(t, "the store has the news", func() bool { s.ping(t.Context()); return !s.Stats().Down })
}

// The server closes connections that are idle. With TLS, too, the next claim takes a new one.
func TestIdleConnectionIsClosed(t *testing.T) {
	t.Parallel()
	ca := secured.NewAuthority(t)
	cert, key := ca.Issue(t, "redis", time.Now().Add(time.Hour), "127.0.0.1")
	port, err := kafka.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	server := redis.Start(t, "--tls-port", fmt.Sprint(port), "--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no")
	plain := byHand(t, nil, server.Addr)
	secure := byHand(t, func(c *Config) {
		c.TLS = certs.NewClient("IDEMPOTENCY_STORE_TLS", certs.Files{CAFile: ca.CAFile()}, zap.NewNop())
	}, fmt.Sprintf("127.0.0.1:%d", port))
	for name, s := range map[string]*opened{"plaintext": plain, "TLS": secure} {
		if closed := server.Do(t, "client", "kill", "type", "normal"); closed == "0" {
			t.Fatal("no connection was open")
		}
		before := s.Stats().Errors
		if err := s.Claim(t.Context(), []*Batch{batch(1, "a")}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if s.checkHealth(t.Context()); s.Stats().Errors > before {
			t.Errorf("%s: the store counted as down: %v", name, s.logs.All())
		}
	}
}

// The server's machine was restarted, so each open connection breaks when it is used next. Only
// the first of them may cost a failure.
func TestOneFailureForAllOldConnections(t *testing.T) {
	t.Parallel()
	const many = 5
	var boots, accepted atomic.Int32
	var together sync.WaitGroup
	var gathering atomic.Bool
	addr := tap.Before(t, redis.Start(t).Addr, func(client, server net.Conn) {
		boot := boots.Load()
		accepted.Add(1)
		var once sync.Once
		tap.Join(watched{client, func() bool {
			if gathering.Load() {
				once.Do(func() { together.Done(); together.Wait() })
			}
			return boot == boots.Load()
		}}, server)
	})
	s := byHand(t, nil, addr)
	together.Add(many)
	gathering.Store(true)
	var claiming sync.WaitGroup
	for i := range many {
		claiming.Go(func() { s.Claim(t.Context(), []*Batch{batch(1, fmt.Sprint(i))}) })
	}
	claiming.Wait()
	gathering.Store(false)
	boots.Add(1)
	if s.Claim(t.Context(), []*Batch{batch(2, "a")}) == nil {
		t.Fatal("an old connection still works")
	}
	before := accepted.Load()
	s.down.Store(nil)
	if err := s.Claim(t.Context(), []*Batch{batch(3, "b")}); err != nil || accepted.Load() == before {
		t.Errorf("the next claim took another old connection: %v", err)
	}
}

// The store loses ids, and neither restarts nor closes a connection. Those who have stored ids put
// them back. All others notice the loss, too.
func TestLossWithoutARestart(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	writer, other := byHand(t, nil, server.Addr), byHand(t, nil, server.Addr)
	writer.keep(t, 1, "abc", 5)
	for _, s := range []*opened{writer, other} {
		if s.checkHealth(t.Context()); s.logged("lost") {
			t.Fatalf("nothing is lost yet: %v", s.logs.All())
		}
	}
	server.Do(t, "flushall")
	for _, s := range []*opened{writer, other} {
		if s.checkHealth(t.Context()); !s.logged("has lost") {
			t.Errorf("the log does not say it: %v", s.logs.All())
		}
	}
	expect(t, "another Oncegate", other.claim(t, 2, "abc"), "@5", "@6", "@7")
}

// withoutIdentity leads to a server, and hides what tells one of its runs from the next. Kvrocks
// has no such names.
func withoutIdentity(t *testing.T, server *redis.Server) string {
	hide := strings.NewReplacer("run_id:", "run_xx:", "master_replid:", "master_replxx:")
	relay, err := redis.Relay(server.Addr, func(p redis.Piece) { copy(p.Bytes, hide.Replace(string(p.Bytes))) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { relay.Close() })
	return relay.Addr().String()
}

// A server without a run id crashes, and loses only what it was told since the last look.
func TestLossOfTheNewestIDs(t *testing.T) {
	t.Parallel()
	server, earlier := redis.Start(t), t.TempDir()
	s := byHand(t, nil, withoutIdentity(t, server))
	s.keep(t, 1, "a", 5)
	s.checkHealth(t.Context())
	server.Kill()
	if err := os.CopyFS(earlier, os.DirFS(server.Data())); err != nil {
		t.Fatal(err)
	}
	server.Restart(t)
	await(t, "the store is back", func() bool { s.ping(t.Context()); return !s.Stats().Down })
	s.keep(t, 2, "bc", 6)
	server.Kill()
	server.Empty(t)
	if err := os.CopyFS(server.Data(), os.DirFS(earlier)); err != nil {
		t.Fatal(err)
	}
	server.Restart(t)
	await(t, "two keys are put back", func() bool { s.checkHealth(t.Context()); return s.Stats().Lost == 2 })
	expect(t, "another Oncegate", open(t, nil, server.Addr).claim(t, 3, "abc"), "@5", "@6", "@7")
}

// A restart that loses nothing does not shorten the window.
func TestRestartWithoutLoss(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	s := byHand(t, nil, withoutIdentity(t, server))
	s.keep(t, 1, "a", 5)
	since := s.since.Load()
	server.Kill()
	s.checkHealth(t.Context())
	server.Restart(t)
	await(t, "the store is back", func() bool { s.checkHealth(t.Context()); return !s.Stats().Down })
	if s.logged("lost") || s.since.Load() != since {
		t.Errorf("the window began at %d, and now at %d: %v", since, s.since.Load(), s.logs.All())
	}
}

// A new master refuses writes until it has a replica. It gets the ids when it takes them.
func TestIDsGoBackWhenWritesAreAccepted(t *testing.T) {
	t.Parallel()
	var master atomic.Pointer[redis.Server]
	old, next := redis.Start(t), redis.Start(t, "--min-replicas-to-write", "1")
	master.Store(old)
	s := byHand(t, nil, nameFor(t, &master))
	s.keep(t, 1, "abc", 5)
	master.Store(next)
	old.Kill()
	await(t, "the refusal", func() bool {
		s.checkHealth(t.Context())
		return strings.Contains(next.Do(t, "info", "errorstats"), "NOREPLICAS")
	})
	next.Do(t, "config", "set", "min-replicas-to-write", 0)
	await(t, "the keys are back", func() bool { s.checkHealth(t.Context()); return s.Stats().Lost == 3 })
}

// During a planned change of a cluster, a node may send the heartbeat on to another. Claims follow such
// redirections, so the store is not down. Nor is it if a service does not tell about replication.
func TestWatchIsRedirected(t *testing.T) {
	t.Parallel()
	for command, answer := range map[string]string{"SET": "MOVED 1 127.0.0.1:1", "GET": "ASK 1 127.0.0.1:1", "INFO": "ERR unknown section"} {
		fake := miniredis.RunT(t)
		var refusing atomic.Bool
		var refused atomic.Int32
		fake.Server().SetPreHook(func(c *server.Peer, name string, args ...string) bool {
			switch {
			case refusing.Load() && name == command && len(args) > 0 && args[0] != sinceName:
				refused.Add(1)
				c.WriteError(answer)
			case name == "INFO":
				c.WriteBulk("run_id:1\r\n")
			default:
				return false
			}
			return true
		})
		s := byHand(t, nil, fake.Addr())
		before := s.Stats().Errors
		refusing.Store(true)
		if s.checkHealth(t.Context()); refused.Load() == 0 || s.Stats().Errors > before {
			t.Errorf("after %d times %s: %v", refused.Load(), answer, s.logs.All())
		}
	}
}

// An id that this process has only found in the log goes back to the store, too. Its owner may have done the same.
func TestIDsOfARaceAreRestored(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	s := byHand(t, nil, server.Addr)
	settleAs(s.backend, s.insist(t, 1, "ab"), false)
	s.checkHealth(t.Context())
	server.Do(t, "flushall")
	s.checkHealth(t.Context())
	expect(t, "at another Oncegate", open(t, nil, server.Addr).claim(t, 2, "abc"), "@0", "@1", "mine")
}

// A shutdown that interrupts a check leaves the shard without its connection.
func TestHeartbeatIsRemovedAfterAnInterruptedCheck(t *testing.T) {
	t.Parallel()
	store := redis.Start(t)
	s := byHand(t, nil, store.Addr)
	before := store.Do(t, "exists", s.single.heartbeat)
	s.single.disconnect()
	s.removeHeartbeats(t.Context())
	expect(t, "before and after", []string{before, store.Do(t, "exists", s.single.heartbeat)}, "1", "0")
}
