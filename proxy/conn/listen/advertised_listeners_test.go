package listen_test

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/upstream"
)

// A broker's listener keeps its port when the broker gets another address, when it goes away,
// and when others are added. New sessions go to the new address.
func TestListenersAreSticky(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.BrokerCount = 4 })
	Expect(t, "without a listener", r.Unbound(), error(nil))
	base := r.Config.BrokerBase
	r.Listeners.Update([]upstream.Broker{{ID: 1, Addr: "127.0.0.1:1"}, {ID: 1001, Addr: "127.0.0.1:2"}})
	_, one := r.Listeners.Advertise(1, "127.0.0.1", 1)
	_, far := r.Listeners.Advertise(1001, "127.0.0.1", 2)
	Expect(t, "ports", []int32{one, far}, []int32{int32(base + 1), int32(base + 3)})

	addr := r.Broker.ListenAddrs()[0]
	r.Listeners.Update([]upstream.Broker{{ID: 1, Addr: addr}})
	_, again := r.Listeners.Advertise(1, "127.0.0.1", int32(portOf(t, addr)))
	Expect(t, "port after the change of address", again, one)
	r.BrokerAddr = net.JoinHostPort("127.0.0.1", strconv.Itoa(int(one)))
	c := r.Dial(t)
	Expect(t, "served by the new address", c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: c.ProducerID(), Count: 1}))[0].Code, 0)
}

// If the range of ports is too small or a port is taken, the log names the variable to change.
func TestPortProblemsAreLogged(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.BrokerCount = 2 })
	// If this fails, another process has the port, which is just as good.
	if taken, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(r.Config.BrokerBase+1))); err == nil {
		defer taken.Close()
	}
	r.Listeners.Update(brokersOf(r, 0, 1, 2))
	r.Logged(t, "set BROKER_LISTEN_BASE to a free range")
	r.Logged(t, "raise BROKER_LISTEN_COUNT")
	r.Listeners.Update(brokersOf(r, 0, 1, 2))
	Expect(t, "errors in the log, after another look", r.Logs.FilterLevelExact(zap.ErrorLevel).Len(), 2)
	for i, text := range []string{"", "can't listen on port", "raise BROKER_LISTEN_COUNT"} {
		if b := r.Brokers()[i]; !strings.Contains(b.Trouble, text) {
			t.Errorf("the status page tells %q, not %q", b.Trouble, text)
		}
	}
	if err := r.Unbound(); err == nil || !strings.Contains(err.Error(), "[1 2]") {
		t.Errorf("Unbound returned %v, want an error that names [1 2]", err)
	}
}

func portOf(t *testing.T, addr string) int {
	t.Helper()
	a, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return a.Port
}
