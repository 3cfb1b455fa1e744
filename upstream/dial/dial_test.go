package dial

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// Without TLS and SASL, Dial returns the socket itself, so that the kernel can splice. Nothing
// has been sent to the broker.
func TestPlaintextIsTheSocketItself(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	cfg, _ := configFor()
	// The listener accepts no connections, so waiting for an answer would never end.
	conn, err := connect(t, New(cfg), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	socket, ok := conn.(*net.TCPConn)
	if !ok {
		t.Fatalf("Dial returned a %T", conn)
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) {
		for name, option := range map[string][2]int{
			"TCP_NODELAY":  {syscall.IPPROTO_TCP, syscall.TCP_NODELAY},
			"SO_KEEPALIVE": {syscall.SOL_SOCKET, syscall.SO_KEEPALIVE},
		} {
			if v, err := unix.GetsockoptInt(int(fd), option[0], option[1]); err != nil || v == 0 {
				t.Errorf("%s is %d (%v)", name, v, err)
			}
		}
	})
}

func TestDialErrorsSayStepAndRemedy(t *testing.T) {
	t.Parallel()
	ca, other := secured.NewAuthority(t), secured.NewAuthority(t)
	tlsAddr := fake.Start(t, kfake.TLS(ca.Server(t))).ListenAddrs()[0]

	expired := ca.Server(t)
	pair, err := tls.LoadX509KeyPair(ca.Issue(t, "expired", time.Now().Add(-time.Hour), "127.0.0.1"))
	if err != nil {
		t.Fatal(err)
	}
	expired.Certificates = []tls.Certificate{pair}
	outdated := fake.Start(t, kfake.TLS(expired)).ListenAddrs()[0]

	old := ca.Server(t)
	old.MaxVersion = tls.VersionTLS12
	oldTLS := fake.Start(t, kfake.TLS(old)).ListenAddrs()[0]

	for _, c := range []struct {
		name, addr string
		tls        *certs.Files
		step       Step
		says       []string
	}{
		{"no port", "kafka", nil, StepResolve, []string{"not host:port"}},
		{"unknown name", "no-such-broker.invalid:9092", nil, StepResolve, []string{"UPSTREAM_BROKERS"}},
		{"nothing listens", fake.UnusedAddr(t), nil, StepConnect, []string{"connection refused", "whether the broker runs"}},
		{"unknown CA", tlsAddr, &certs.Files{CAFile: other.CAFile()}, StepTLS, []string{"UPSTREAM_TLS_CA_FILE"}},
		{"wrong name", tlsAddr, &certs.Files{CAFile: ca.CAFile(), ServerName: "elsewhere.test"}, StepTLS, []string{"UPSTREAM_TLS_SERVER_NAME"}},
		{"expired", outdated, &certs.Files{CAFile: ca.CAFile()}, StepTLS, []string{"expired", "clock"}},
		{"too old", oldTLS, &certs.Files{CAFile: ca.CAFile(), MinVersion: tls.VersionTLS13}, StepTLS, []string{"UPSTREAM_TLS_MIN_VERSION"}},
		{"no CA file", tlsAddr, &certs.Files{CAFile: "/nowhere/ca.pem"}, StepTLS, []string{"UPSTREAM_TLS_CA_FILE", "/nowhere/ca.pem"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg, _ := configFor()
			cfg.TLS = c.tls
			expectError(t, New(cfg), c.addr, c.step, c.says...)
		})
	}
}

// These ports never answer a TLS hello.
func TestTLSWithoutAnAnswer(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		cfg, _ := configFor()
		cfg.Network, cfg.DialTimeout, cfg.TLS = fake.Dial(t), 300*time.Millisecond, new(certs.Files)
		expectError(t, New(cfg), fake.Start(t).ListenAddrs()[0], StepTLS, "UPSTREAM_TLS=off")
		expectError(t, New(cfg), fake.Silent(t), StepTLS, "UPSTREAM_DIAL_TIMEOUT=300ms")
	})
}

// expectError checks at which step a dial fails, and what the error says.
func expectError(t *testing.T, d *Dialer, addr string, step Step, says ...string) {
	t.Helper()
	_, err := connect(t, d, addr)
	var e *Error
	if !errors.As(err, &e) {
		t.Fatalf("got %v", err)
	}
	if e.Step != step || e.Addr != addr {
		t.Errorf("step %s at %s, want %s at %s: %v", e.Step, e.Addr, step, addr, err)
	}
	for _, want := range append(says, addr) {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q does not say %q", err, want)
		}
	}
	// The same fault has the same text each time, so that it can be logged once.
	if _, again := connect(t, d, addr); again == nil || again.Error() != err.Error() {
		t.Errorf("first %q, then %q", err, again)
	}
}

func TestDialEndsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	// The context ends once the login has begun. The broker never answers.
	k := fake.Start(t)
	k.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		cancel()
		return nil, nil, true // kfake can deadlock if it is closed while it puts a request to sleep
	})
	cfg, _ := configFor()
	cfg.SASL = sasl.Config{Mechanism: sasl.Plain, User: "u", Password: sasl.FixedSecret("p")}
	if _, err := New(cfg).Dial(ctx, k.ListenAddrs()[0]); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}

// Brokers can be addressed by name.
func TestNamesAreResolved(t *testing.T) {
	t.Parallel()
	_, port, _ := net.SplitHostPort(fake.Start(t).ListenAddrs()[0])
	cfg, _ := configFor()
	conn, err := connect(t, New(cfg), net.JoinHostPort("localhost", port))
	if err != nil {
		t.Fatal(err)
	}
	if n := fake.BrokersOver(t, conn); n != 1 {
		t.Errorf("%d brokers", n)
	}
}

func TestFilesAreReloaded(t *testing.T) {
	t.Parallel()
	ca, next := secured.NewAuthority(t), secured.NewAuthority(t)
	first := fake.Start(t, kfake.TLS(ca.Server(t))).ListenAddrs()[0]
	second := fake.Start(t, kfake.TLS(next.Server(t))).ListenAddrs()[0]
	cert, key := ca.Issue(t, "client", time.Now().Add(time.Hour))

	cfg, logs := configFor()
	cfg.TLS = &certs.Files{CAFile: ca.CAFile(), CertFile: cert, KeyFile: key}
	d := New(cfg)
	conn, err := connect(t, d, first)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := connect(t, d, second); err == nil {
		t.Fatal("a broker with a certificate of another CA was accepted")
	}

	// In the middle of a rotation, the new certificate does not fit the old key.
	newCert, newKey := next.Issue(t, "client", time.Now().Add(time.Hour))
	copyFile(t, newCert, cert)
	for range 2 {
		if _, err := connect(t, d, first); err != nil {
			t.Fatalf("in the middle of a rotation: %v", err)
		}
	}
	if n := logs.FilterMessageSnippet("the ones read before stay in use").Len(); n != 1 {
		t.Errorf("logged %d times that the files don't fit, want once", n)
	}

	// The rotation is complete.
	copyFile(t, newKey, key)
	copyFile(t, next.CAFile(), ca.CAFile())
	if _, err := connect(t, d, second); err != nil {
		t.Errorf("after the rotation: %v", err)
	}
	if _, err := connect(t, d, first); err == nil {
		t.Error("a broker with a certificate of the previous CA is still accepted")
	}
	got, err := d.certs.Config("x")
	if err != nil {
		t.Fatal(err)
	}
	want, err := tls.LoadX509KeyPair(newCert, newKey)
	if err != nil {
		t.Fatal(err)
	}
	if string(got.Certificates[0].Certificate[0]) != string(want.Certificate[0]) {
		t.Error("the old client certificate is still in use")
	}

	// Existing connections continue.
	if n := fake.BrokersOver(t, conn); n != 1 {
		t.Errorf("%d brokers over the old connection", n)
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	s, err := sasl.SecretFile(from)()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(to, []byte(s+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}
