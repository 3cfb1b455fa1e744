package redisstore

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/internal/socket/names"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// nameServer gives each name one address.
type nameServer struct {
	address atomic.Pointer[string] // or "silent", or "unknown"
	delay   time.Duration
}

func newNameServer(delay time.Duration) *nameServer {
	n := &nameServer{delay: delay}
	n.address.Store(new("127.0.0.1"))
	return n
}

func (n *nameServer) use(c *Config) {
	c.LookUp = func(_ context.Context, name string) ([]netip.Addr, error) {
		time.Sleep(n.delay)
		answer := *n.address.Load()
		ip, err := netip.ParseAddr(answer)
		if err != nil {
			return nil, &net.DNSError{Name: name, Err: answer, IsTimeout: answer == "silent", IsNotFound: answer == "unknown"}
		}
		return []netip.Addr{ip}, nil
	}
}

// named returns a server's address with a name.
func named(addr string) string { return strings.Replace(addr, "127.0.0.1", "store.test", 1) }

// Each lookup takes longer than the store may be silent. The control is a store whose user prefers duplicates to waiting.
func TestASlowLookupIsNoOutage(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	sentinel := redis.StartSentinel(t, server, "")
	for name, change := range map[string]func(*Config){
		"one server":  func(*Config) {},
		"Sentinels":   func(c *Config) { c.Addresses, c.Master = []string{named(sentinel.Addr)}, "main" },
		"the control": func(c *Config) { c.LookupCounts = true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t, func(c *Config) {
				usualTimeout(c)
				newNameServer(2 * defaultTimeout).use(c)
				change(c)
			}, named(server.Addr))
			s.insist(t, 1, "a")
			if wasDown := s.Stats().Errors > 0; wasDown != s.cfg.LookupCounts {
				t.Errorf("%+v; the log has %v", s.Stats(), s.logs.All())
			}
		})
	}
}

func TestTheCertificateIsCheckedAgainstTheName(t *testing.T) {
	t.Parallel()
	ca := secured.NewAuthority(t)
	for subject, isValid := range map[string]bool{"store.test": true, "127.0.0.1": false} {
		cert, key := ca.Issue(t, "redis", time.Now().Add(time.Hour), subject)
		port, err := kafka.FreePorts(1)
		if err != nil {
			t.Fatal(err)
		}
		redis.Start(t, "--tls-port", fmt.Sprint(port), "--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no")
		cfg, dns := Config{TLS: certs.NewClient("IDEMPOTENCY_STORE_TLS", certs.Files{CAFile: ca.CAFile()}, zap.NewNop()), Timeout: wait.Limit}, newNameServer(0)
		dns.use(&cfg)
		s, err := newBackend(cfg)
		if err != nil {
			t.Fatal(err)
		}
		for _, answer := range []string{"127.0.0.1", "silent"} {
			dns.address.Store(&answer)
			l, err := s.connect(t.Context(), fmt.Sprint("store.test:", port))
			if err == nil {
				l.Close()
			}
			if (err == nil) != isValid || err != nil && CertificateRemedy(err) == "" {
				t.Errorf("a certificate for %s, and the answer %s: %v", subject, answer, err)
			}
		}
	}
}

// The store fails over while no name server answers. Its former master still takes writes.
func TestALateAnswerLeadsToTheNewMaster(t *testing.T) {
	t.Parallel()
	former, next, dns := redis.Start(t), redis.Start(t), newNameServer(0)
	_, port, _ := net.SplitHostPort(former.Addr)
	tap.Listen(t, "127.0.0.2:"+port, func() string { return next.Addr }, tap.Join)
	s := byHand(t, dns.use, named(former.Addr))

	dns.address.Store(new("silent"))
	s.dropConnections() // new ones are needed, although none has failed
	s.single.disconnect()
	s.checkHealth(t.Context())
	s.keep(t, 1, "a", 5)
	if stats := s.Stats(); stats.Errors > 0 {
		t.Fatalf("without a name server: %+v", stats)
	}

	dns.address.Store(new("127.0.0.2"))
	await(t, "the new master has the id", func() bool {
		s.checkHealth(t.Context())
		return next.Do(t, "exists", nameOf(keys.Key{'a', 1})) == "1"
	})
	s.claim(t, 2, "b")
	b := nameOf(keys.Key{'b', 1})
	expect(t, "who has the next claim", []string{former.Do(t, "exists", b), next.Do(t, "exists", b)}, "0", "1")
}

// The server restarts while no name server answers. It may be a former master by now.
func TestAFailureEndsTheUseOfTheLastAnswer(t *testing.T) {
	t.Parallel()
	server, dns := redis.Start(t), newNameServer(0)
	s := byHand(t, dns.use, named(server.Addr))
	server.Kill()
	server.Restart(t)
	for _, answer := range []string{"silent", "127.0.0.1"} {
		dns.address.Store(&answer)
		s.checkHealth(t.Context())
		if stats := s.Stats(); stats.Down != (answer == "silent") {
			t.Errorf("with the answer %s: %+v", answer, stats)
		}
	}
}

// One connection is busy, so a claim needs another. The name server says by now that the name does not exist.
func TestALookupThatFailsLeavesTheConnections(t *testing.T) {
	t.Parallel()
	for _, hasLastAnswer := range []bool{true, false} {
		store, dns := startService(t), newNameServer(0)
		s := byHand(t, dns.use, named(store.addr))
		if !hasLastAnswer { // as for a node that has not been met yet
			s.names.IsInUse = nil
		}
		isHeld, release, ended := make(chan struct{}), make(chan struct{}), make(chan error)
		store.behave(func(_ int, command []string) []string {
			if slices.Contains(command, nameOf(keys.Key{'h', 1})) {
				close(isHeld)
				<-release
			}
			return command
		})
		go func() { ended <- s.Claim(t.Context(), []*Batch{batch(1, "h")}) }()
		<-isHeld
		dns.address.Store(new("unknown"))
		err := s.Claim(t.Context(), []*Batch{batch(2, "a")})
		close(release)
		if first := <-ended; first != nil || hasLastAnswer && err != nil || !hasLastAnswer && !names.IsLookupError(err) {
			t.Fatalf("with a last answer: %t; the first claim: %v; the second: %v", hasLastAnswer, first, err)
		}
		s.checkHealth(t.Context())
		if err := s.Claim(t.Context(), []*Batch{batch(3, "b")}); err != nil {
			t.Error(err)
		}
	}
}
