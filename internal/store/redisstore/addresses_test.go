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

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/internal/socket/names"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// nameServer gives each name the same addresses.
type nameServer struct {
	address atomic.Pointer[string] // separated by spaces; or "silent", or "unknown"
	delay   time.Duration
}

func newNameServer(delay time.Duration) *nameServer {
	n := &nameServer{delay: delay}
	n.address.Store(new("127.0.0.1"))
	return n
}

func (n *nameServer) use(c *Config) {
	c.LookUp = func(name string) (all []netip.Addr, _ error) {
		time.Sleep(n.delay)
		answer := *n.address.Load()
		if answer == "silent" || answer == "unknown" {
			return nil, &net.DNSError{Name: name, Err: answer, IsTimeout: answer == "silent", IsNotFound: answer == "unknown"}
		}
		for word := range strings.FieldsSeq(answer) {
			all = append(all, netip.MustParseAddr(word))
		}
		return all, nil
	}
}

// named returns a server's address with a name.
func named(addr string) string { return strings.Replace(addr, "127.0.0.1", "store.test", 1) }

// Each lookup takes longer than the store may be silent.
func TestASlowLookupIsNoOutage(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	sentinel := redis.StartSentinel(t, server, "")
	for name, change := range map[string]func(*Config){
		"one server": func(*Config) {},
		"Sentinels":  func(c *Config) { c.Addresses, c.Master = []string{named(sentinel.Addr)}, "main" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t, func(c *Config) {
				usualTimeout(c)
				newNameServer(2 * defaultTimeout).use(c)
				change(c)
			}, named(server.Addr))
			s.insist(t, 1, "a")
			if s.Stats().Errors > 0 {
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
		l, err := s.connect(t.Context(), fmt.Sprint("store.test:", port))
		if err == nil {
			l.Close()
		}
		if (err == nil) != isValid || err != nil && CertificateRemedy(err) == "" {
			t.Errorf("a certificate for %s: %v", subject, err)
		}
	}
}

// The name moves while no name server answers, and another store has its old address by now.
func TestANamesOldAddressGetsNoIDs(t *testing.T) {
	t.Parallel()
	stranger, own, dns := redis.Start(t), redis.Start(t), newNameServer(0)
	_, port, _ := net.SplitHostPort(stranger.Addr)
	tap.Listen(t, "127.0.0.2:"+port, func() string { return own.Addr }, tap.Join)
	s := byHand(t, dns.use, named(stranger.Addr))

	dns.address.Store(new("silent"))
	s.dropConnections() // new ones are needed, although none has failed
	s.single.disconnect()
	if err := s.Claim(t.Context(), []*Batch{batch(1, "a")}); !names.IsLookupError(err) {
		t.Errorf("a claim without a name server: %v", err)
	}

	dns.address.Store(new("127.0.0.2"))
	s.checkHealth(t.Context())
	s.claim(t, 1, "a")
	a := nameOf(ids.ID{'a', 1})
	expect(t, "who has the claim", []string{stranger.Do(t, "exists", a), own.Do(t, "exists", a)}, "0", "1")
}

func TestEachAddressOfANameIsTried(t *testing.T) {
	t.Parallel()
	server, dns := redis.Start(t), newNameServer(0)
	dns.address.Store(new("127.0.0.2 127.0.0.1"))
	byHand(t, dns.use, named(server.Addr)).claim(t, 1, "a")
}

// Each lookup takes longer than a server may be silent.
func TestASilentServerComesBackBesideASlowNameServer(t *testing.T) {
	t.Parallel()
	addr, cfg := named(redis.Start(t).Addr), Config{Timeout: 500 * time.Millisecond}
	newNameServer(2 * cfg.Timeout).use(&cfg)
	s, err := newBackend(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.silences.stop()
	s.silences.noteError(addr, time.Now().Add(-cfg.Timeout), context.DeadlineExceeded)
	await(t, "the server is used again", func() bool { return !s.silences.isSilent(addr) })
}

// One connection is busy, so a claim needs another. The name server says by now that the name does not exist.
func TestALookupThatFailsLeavesTheConnections(t *testing.T) {
	t.Parallel()
	store, dns := startService(t), newNameServer(0)
	s := byHand(t, dns.use, named(store.addr))
	isHeld, release, ended := make(chan struct{}), make(chan struct{}), make(chan error)
	store.behave(func(_ int, command []string) []string {
		if slices.Contains(command, nameOf(ids.ID{'h', 1})) {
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
	if first := <-ended; first != nil || !names.IsLookupError(err) {
		t.Fatalf("the first claim: %v; the second: %v", first, err)
	}
	s.checkHealth(t.Context())
	if err := s.Claim(t.Context(), []*Batch{batch(3, "b")}); err != nil {
		t.Error(err)
	}
}
