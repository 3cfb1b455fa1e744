package names

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// server is a name server that gives one answer after a delay.
type server struct {
	mu        sync.Mutex
	answer    string // addresses, or "silent" or "unknown"
	delay     time.Duration
	questions int
}

func (s *server) set(answer string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answer, s.delay = answer, delay
}

func (s *server) lookUp(name string) ([]netip.Addr, error) {
	s.mu.Lock()
	answer, delay := s.answer, s.delay
	s.questions++
	s.mu.Unlock()
	time.Sleep(delay)
	if answer == "silent" || answer == "unknown" {
		return nil, &net.DNSError{Name: name, Err: answer, IsTimeout: answer == "silent", IsNotFound: answer == "unknown"}
	}
	return parse(answer), nil
}

func parse(words string) (all []netip.Addr) {
	for word := range strings.FieldsSeq(words) {
		all = append(all, netip.MustParseAddr(word))
	}
	return all
}

func expectResolved(t *testing.T, ctx context.Context, d *Dialer, want string) {
	t.Helper()
	began := time.Now()
	all, err := d.Resolve(ctx, "store")
	if got := fmt.Sprint(all, " ", err, " after ", time.Since(began)); got != want {
		t.Errorf("%s, not %s", got, want)
	}
}

func TestNoAnswerIsUsedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s server
		d, ctx := &Dialer{LookUp: s.lookUp}, t.Context()
		s.set("10.0.0.1", 0)
		expectResolved(t, ctx, d, "[10.0.0.1] <nil> after 0s")
		s.set("10.0.0.2", 5*time.Second)
		expectResolved(t, ctx, d, "[10.0.0.2] <nil> after 5s")
		s.set("silent", 20*time.Second)
		expectResolved(t, ctx, d, "[] lookup store: silent after 20s")
	})
}

// Each lookup takes longer than a caller waits.
func TestALookupOutlivesItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := server{answer: "10.0.0.1", delay: 25 * time.Second}
		d := &Dialer{LookUp: s.lookUp}
		const late = "[] lookup store: i/o timeout after 10s"
		for _, want := range []string{late, late, "[10.0.0.1] <nil> after 5s", late} {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			expectResolved(t, ctx, d, want)
			cancel()
		}
		time.Sleep(time.Minute) // nobody gets this answer
		s.set("10.0.0.2", 0)
		expectResolved(t, t.Context(), d, "[10.0.0.2] <nil> after 0s")
		if s.questions != 3 {
			t.Errorf("%d questions", s.questions)
		}
	})
}

func TestSilentAddressesHoldUpNoOther(t *testing.T) {
	const refusing, silent, working = "10.0.0.1 ", "::1 ", "10.0.0.3 "
	for addresses, want := range map[string]string{
		working + silent:                   "<nil> after 0s",
		refusing + working:                 "<nil> after 0s",
		silent + silent + silent + working: "<nil> after 300ms",
		refusing + silent:                  "connection refused after 2s",
		silent + refusing:                  "context deadline exceeded after 2s",
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			began := time.Now()
			_, err := dialFirst(ctx, alternating(parse(addresses)), func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
				switch ip.String() + " " {
				case refusing:
					return nil, syscall.ECONNREFUSED
				case silent:
					<-ctx.Done()
					return nil, ctx.Err()
				}
				conn, _ := net.Pipe()
				return conn, nil
			})
			if got := fmt.Sprint(err, " after ", time.Since(began)); got != want {
				t.Errorf("%s: %s", addresses, got)
			}
		})
	}
}

func TestDialAsksTheSystem(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var d Dialer
	addr := fmt.Sprint("localhost:", l.Addr().(*net.TCPAddr).Port)
	conn, err := d.Dial(t.Context(), new(net.Dialer), addr)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	l.Close()
	if _, err := d.Dial(t.Context(), new(net.Dialer), addr); !errors.Is(err, syscall.ECONNREFUSED) || IsLookupError(err) {
		t.Errorf("without a listener: %v", err)
	}
}
