package limit

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestOldestIsDropped(t *testing.T) {
	p := NewPool(10)
	var dropped []string
	take := func(by string, amount int) { p.Take(by, amount, func() { dropped = append(dropped, by) }) }
	take("a", 4)
	take("b", 4)
	take("c", 2)
	if len(dropped) > 0 {
		t.Errorf("%v were dropped, though there was enough", dropped)
	}
	take("a", 1) // the oldest asks for more: the next oldest is dropped
	take("d", 6)
	if want := []string{"b", "a"}; !slices.Equal(dropped, want) {
		t.Errorf("%v were dropped, want %v", dropped, want)
	}
	p.Leave("d")
	p.Leave("nobody")
	take("e", 20) // more than there is
	if want := []string{"b", "a", "c"}; !slices.Equal(dropped, want) || p.used != 20 {
		t.Errorf("%v were dropped, want %v; %d used", dropped, want, p.used)
	}
}

// Connections that never send a request don't keep out one that does.
func TestIdleConnections(t *testing.T) {
	for name, start := range map[string]func(*httptest.Server){"plaintext": (*httptest.Server).Start, "TLS": (*httptest.Server).StartTLS} {
		t.Run(name, func(t *testing.T) {
			s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			s.Config.ConnState = Connections(3)
			start(s)
			defer s.Close()
			client := s.Client()
			client.Timeout = wait.Limit
			ask := func() {
				t.Helper()
				r, err := client.Get(s.URL)
				if err != nil {
					t.Fatal(err)
				}
				r.Body.Close()
			}
			var idle []net.Conn
			for range 10 {
				c, err := net.Dial("tcp", s.Listener.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				idle = append(idle, c)
				ask() // over one connection, which is used again and so stays
			}
			open := 0
			wait.For(wait.Limit, func() bool { // closing takes a moment
				open = 0
				ask() // the server may have accepted some of the others after the last request
				for _, c := range idle {
					c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
					if _, err := c.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
						open++
					}
				}
				return open <= 2
			})
			if open != 2 {
				t.Errorf("%d of 10 idle connections are open, want 2", open)
			}
		})
	}
}
