package listen_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/upstream"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// mortalRig is a sidecar that reaches each broker through a switch.
type mortalRig struct {
	*Rig
	brokers []*tap.Switch // by node id
}

func newMortalRig(t *testing.T, broker *kfake.Cluster, as sasl.Config, change ...func(*proxy.Config)) *mortalRig {
	t.Helper()
	r, addrs, base := new(mortalRig), broker.ListenAddrs(), kafka.Ports(t, 9)
	for i, addr := range addrs {
		r.brokers = append(r.brokers, tap.NewSwitch(t, fmt.Sprint("127.0.0.1:", base+i), addr))
	}
	network := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", r.brokers[slices.Index(addrs, addr)].Addr)
	}
	sidecar := func(c *proxy.Config) {
		c.Listen, c.BrokerBase, c.BrokerCount = fmt.Sprint("127.0.0.1:", base+3), base+4, 5
	}
	up := upstream.Config{Brokers: addrs[:1], SASL: as, Network: network}
	r.Rig = StartRig(t, up, broker, append([]func(*proxy.Config){sidecar}, change...)...)
	r.Network = nil
	return r
}

func (r *mortalRig) addrOf(node int32) string { return fmt.Sprint("127.0.0.1:", r.PortOf(node)) }

// use lets a client ask a broker something, and leave.
func (r *mortalRig) use(t *testing.T, node int32) {
	c := r.DialAs(t, r.addrOf(node), "idle")
	c.Ask(kmsg.NewPtrApiVersionsRequest())
	c.Conn.Close()
	r.AwaitSessions(t, 0)
}

// awaitTrouble waits until Oncegate knows that a broker is down, or is back. It does not connect, since that would tell it.
func (r *mortalRig) awaitTrouble(t *testing.T, node int32, isDown bool) {
	t.Helper()
	Eventually(t, fmt.Sprintf("broker %d is in trouble: %t", node, isDown), func() bool { return (r.Brokers()[node].Trouble != "") == isDown })
}

// refuses sends nothing, so Oncegate does not try the broker for it.
func refuses(addr string) bool {
	conn, err := net.Dial("tcp", addr)
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

func TestAPortRefusesWhileItsBrokerIsDown(t *testing.T) {
	t.Parallel()
	r := newMortalRig(t, NewBroker(t, kfake.NumBrokers(3)), sasl.Config{})
	r.use(t, 1)
	r.brokers[1].Off()
	r.awaitTrouble(t, 1, true)
	got := []bool{refuses(r.Bootstrap()), refuses(r.addrOf(0)), refuses(r.addrOf(1)), refuses(r.addrOf(2))}
	Expect(t, "the bootstrap port and those of the brokers refuse", got, []bool{false, false, true, false})
	Expect(t, "ports that can't be opened", r.Unbound(), nil)
	_, err := r.Unreachable()
	Expect(t, "what would keep the pod from being ready", err, nil)

	r.brokers[1].On()
	r.awaitTrouble(t, 1, false)
	Eventually(t, "the port accepts", func() bool { return !refuses(r.addrOf(1)) })
	r.use(t, 1)
}

func TestTheBootstrapPortRefusesWhileAllBrokersAreDown(t *testing.T) {
	t.Parallel()
	r := newMortalRig(t, NewBroker(t, kfake.NumBrokers(3)), sasl.Config{})
	for _, b := range r.brokers { // before any client has come
		b.Off()
	}
	Eventually(t, "the port refuses", func() bool { return refuses(r.Bootstrap()) })
	isUnreachable := func() bool {
		_, err := r.Unreachable()
		return err != nil
	}
	Eventually(t, "Oncegate knows that no client could be connected", isUnreachable)

	r.brokers[2].On() // it is not a bootstrap address
	Eventually(t, "the port accepts", func() bool { return !refuses(r.Bootstrap()) })
	Eventually(t, "that has ended", func() bool { return !isUnreachable() })
	r.DialAs(t, r.Bootstrap(), "starting").Ask(kmsg.NewPtrApiVersionsRequest())
	Expect(t, "the port of broker 0 refuses", refuses(r.addrOf(0)), true)
}

func TestAPresentConnectionOutlastsTheRefusal(t *testing.T) {
	t.Parallel()
	r := newMortalRig(t, NewBroker(t), sasl.Config{})
	c := r.Dial(t)
	c.WarmUp()
	r.brokers[0].Off()
	r.awaitTrouble(t, 0, true)
	req := ProduceRequest(9, 1, Plain(1, "a", Recent))
	id := c.Send(req)
	Expect(t, "the port refuses", refuses(r.addrOf(0)), true)
	r.brokers[0].On()
	Expect(t, "the answer", AnswersOf(c.Receive(req, id))[0].Code, wire.None)
}

func TestHealthyBrokersCostOneIdleConnectionIfUsed(t *testing.T) {
	t.Parallel()
	r := newMortalRig(t, NewBroker(t, kfake.NumBrokers(3)), sasl.Config{})
	for range 10 {
		r.use(t, 1)
	}
	Eventually(t, "broker 0 has Oncegate's own connection, and broker 1 a watch", func() bool {
		return slices.Equal([]int{r.brokers[0].Connections(), r.brokers[1].Connections(), r.brokers[2].Connections()}, []int{1, 1, 0})
	})
}

func TestAFailedLoginClosesNoPort(t *testing.T) {
	t.Parallel()
	broker := Guarded(t, kfake.Superuser("PLAIN", "oncegate", "secret"))
	r := newMortalRig(t, broker, sasl.Config{Mechanism: sasl.Plain, User: "oncegate", Password: sasl.FixedSecret("secret")})
	var attempts atomic.Int32
	broker.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		attempts.Add(1)
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		resp.ErrorCode = wire.SASLAuthenticationFailed
		return resp, nil, true
	})
	for _, addr := range []string{r.addrOf(0), r.Bootstrap()} {
		before := attempts.Load()
		c := r.DialAs(t, addr, "unlucky")
		c.Send(kmsg.NewPtrApiVersionsRequest())
		c.MustBeClosed()
		Expect(t, "a login has failed", attempts.Load() > before, true)
		Expect(t, "the port refuses", refuses(addr), false)
	}
}

func asGateway(c *proxy.Config) {
	c.Listen, c.AdvertisedHost = "0.0.0.0"+c.Listen[len("127.0.0.1"):], "127.0.0.1"
}

func TestAGatewaysPortRefusesWhileItsBrokerIsDown(t *testing.T) {
	t.Parallel()
	r := newMortalRig(t, NewBroker(t, kfake.NumBrokers(3)), sasl.Config{}, asGateway)
	r.use(t, 1)
	r.brokers[1].Off()
	Eventually(t, "the port refuses", func() bool { return refuses(r.addrOf(1)) })
	Expect(t, "the port of another broker refuses", refuses(r.addrOf(2)), false)
	_, err := r.Unreachable()
	Expect(t, "what would keep the pod from being ready", err, nil)

	r.brokers[1].On()
	Eventually(t, "the port accepts", func() bool { return !refuses(r.addrOf(1)) })
	r.use(t, 1)
}

func TestAPortRefusesWhileAProxyHangsUpForItsBroker(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t, kfake.NumBrokers(3), kfake.EnableSASL(), kfake.Superuser("PLAIN", "oncegate", "secret"))
	r := newMortalRig(t, broker, sasl.Config{Mechanism: sasl.Plain, User: "oncegate", Password: sasl.FixedSecret("secret")})
	r.use(t, 1)
	r.brokers[1].HangUp()
	Eventually(t, "the port of a broker with an idle client refuses", func() bool { return refuses(r.addrOf(1)) })
	r.awaitTrouble(t, 1, true)

	r.brokers[2].HangUp()
	if first, err := net.Dial("tcp", r.addrOf(2)); err == nil {
		defer first.Close()
		first.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
	}
	Eventually(t, "the port of an unused broker refuses after its first client", func() bool { return refuses(r.addrOf(2)) })
	Expect(t, "the bootstrap port refuses", refuses(r.Bootstrap()), false)

	r.brokers[0].HangUp()
	Eventually(t, "the bootstrap port refuses", func() bool { return refuses(r.Bootstrap()) })

	r.brokers[1].Off()
	r.brokers[1].On()
	Eventually(t, "the port accepts", func() bool { return !refuses(r.addrOf(1)) })
	r.awaitTrouble(t, 1, false)
	r.use(t, 1)
}

func TestSomePortsNeverRefuse(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*proxy.Config){
		"a gateway":    asGateway,
		"the redirect": func(c *proxy.Config) { c.Redirected = true },
		"port 0":       func(c *proxy.Config) { c.Listen = "127.0.0.1:0" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newMortalRig(t, NewBroker(t), sasl.Config{}, change)
			c := r.DialAs(t, r.Bootstrap(), "unlucky")
			r.brokers[0].Off()
			c.Send(kmsg.NewPtrApiVersionsRequest())
			c.MustBeClosed()
			Expect(t, "the bootstrap port refuses", refuses(r.Bootstrap()), false)
			Expect(t, "the broker's port refuses", refuses(r.addrOf(0)), name != "the redirect")
		})
	}
}

// Clients log in themselves, so Oncegate knows no broker yet.
func TestSparePortsNeverRefuse(t *testing.T) {
	t.Parallel()
	r := newMortalRig(t, Guarded(t, kfake.Superuser("PLAIN", "shop", "secret")), sasl.Config{})
	c := r.Dial(t)
	r.brokers[0].Off()
	c.Send(kmsg.NewPtrApiVersionsRequest())
	c.MustBeClosed()
	Expect(t, "the bootstrap port refuses", refuses(r.Bootstrap()), true)
	Expect(t, "the spare port refuses", refuses(r.BrokerAddr), false)
}
