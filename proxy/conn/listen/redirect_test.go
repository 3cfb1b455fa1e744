package listen_test

import (
	"net/netip"
	"testing"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/conn/listen"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/upstream"
)

// A redirected connection goes to the broker that has its destination now, and to nobody else.
func TestRoutes(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.Bootstrap = []string{"localhost:1", "localhost:2"} })
	route := func(to, want string) {
		t.Helper()
		if e, err := r.Listeners.Route(t.Context(), netip.MustParseAddrPort(to)); err != nil {
			Expect(t, to, err.Error(), want)
		} else {
			Expect(t, to, e.String(), want)
		}
	}
	route("127.0.0.1:2", "bootstrap")
	route("127.0.0.1:3", listen.ErrNoBroker.Error())
	route("127.0.0.9:2", listen.ErrNoBroker.Error())

	r.Listeners.Update([]upstream.Broker{{ID: 1, Addr: "localhost:2"}, {ID: 2, Addr: "[::1]:3"}})
	route("127.0.0.1:2", "1 at localhost:2")
	route("[::1]:3", "2 at [::1]:3")

	// Broker 2 leaves its address. It is not in the cluster, so broker 0 is preferred.
	current := r.Broker.ListenAddrs()[0]
	r.Listeners.Update([]upstream.Broker{{ID: 2, Addr: current}})
	route("[::1]:3", listen.ErrNoBroker.Error())
	route(current, "0 at "+current)
}

// A client that has chosen one bootstrap address is not connected to another one.
func TestRouteKeepsItsBootstrapAddress(t *testing.T) {
	t.Parallel()
	const dead = "127.0.0.1:1"
	r := NewRig(t, func(c *proxy.Config) { c.Bootstrap = append([]string{dead}, c.Bootstrap...) })
	e, err := r.Listeners.Route(t.Context(), netip.MustParseAddrPort(dead))
	if err != nil {
		t.Fatal(err)
	}
	if conn, _, err := e.Dial(t.Context()); err == nil {
		t.Errorf("connected to %v", conn.RemoteAddr())
		conn.Close()
	}
}
