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

func (s *server) lookUp(_ context.Context, name string) ([]netip.Addr, error) {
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

func TestTheLastAnswerStandsIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s server
		d, ctx := &Dialer{LookUp: s.lookUp}, t.Context()
		s.set("10.0.0.1", 5*time.Second)
		expectResolved(t, ctx, d, "[10.0.0.1] <nil> after 5s")
		s.set("10.0.0.2", 100*time.Millisecond)
		expectResolved(t, ctx, d, "[10.0.0.2] <nil> after 100ms")

		s.set("silent", 20*time.Second)
		expectResolved(t, ctx, d, "[10.0.0.2] <nil> after 500ms")
		expectResolved(t, ctx, d, "[10.0.0.2] <nil> after 0s")
		time.Sleep(time.Minute)
		s.set("silent", 0) // as when nothing listens there
		expectResolved(t, ctx, d, "[10.0.0.2] <nil> after 0s")

		s.set("unknown", 0)
		expectResolved(t, ctx, d, "[] lookup store: unknown after 0s")
		s.set("silent", time.Second)
		expectResolved(t, ctx, d, "[] lookup store: silent after 1s")
		if s.questions != 6 {
			t.Errorf("%d questions", s.questions)
		}
	})
}

func TestADeniedNameStandsWhileItsHostIsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, isInUse := server{answer: "10.0.0.1"}, true
		d := &Dialer{LookUp: s.lookUp, IsInUse: func() bool { return isInUse }}
		expectResolved(t, t.Context(), d, "[10.0.0.1] <nil> after 0s")
		s.set("unknown", 0)
		expectResolved(t, t.Context(), d, "[10.0.0.1] <nil> after 0s")
		isInUse = false
		expectResolved(t, t.Context(), d, "[] lookup store: unknown after 0s")
	})
}

func TestAnAnswerOutlivesItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := server{answer: "10.0.0.1", delay: 5 * time.Second}
		d := &Dialer{LookUp: s.lookUp}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		expectResolved(t, ctx, d, "[] lookup store: i/o timeout after 2s")
		time.Sleep(4 * time.Second)
		expectResolved(t, t.Context(), d, "[10.0.0.1] <nil> after 500ms")
		time.Sleep(time.Minute)
	})
}

// Nobody dials again after the silence.
func TestALateAnswerShowsAMove(t *testing.T) {
	for answer, want := range map[string]bool{"10.0.0.2": true, "10.0.0.1": false, "10.0.0.2 10.0.0.1": false, "unknown": false} {
		synctest.Test(t, func(t *testing.T) {
			s := server{answer: "10.0.0.1"}
			d := &Dialer{LookUp: s.lookUp}
			expectResolved(t, t.Context(), d, "[10.0.0.1] <nil> after 0s")
			s.set("silent", 10*time.Second)
			expectResolved(t, t.Context(), d, "[10.0.0.1] <nil> after 500ms")
			time.Sleep(time.Minute)

			s.set(answer, 0)
			var got []bool
			for range 3 {
				got = append(got, d.HasMoved())
				synctest.Wait()
			}
			if got[0] || got[1] != want || got[2] || s.questions != 3 {
				t.Errorf("%s: %v, after %d questions", answer, got, s.questions)
			}
		})
	}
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
