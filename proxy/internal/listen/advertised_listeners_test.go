package proxy

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/upstream"
)

// A broker's listener keeps its port when the broker gets another address, when it goes away,
// and when others are added. New sessions go to the new address.
func TestListenersAreSticky(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.BrokerCount = 4 })
	expect(t, "without a listener", r.Unbound(), error(nil))
	base := r.cfg.BrokerBase
	r.listeners.Update([]upstream.Broker{{ID: 1, Addr: "127.0.0.1:1"}, {ID: 1001, Addr: "127.0.0.1:2"}})
	_, one := r.listeners.Advertise(1, "127.0.0.1", 1)
	_, far := r.listeners.Advertise(1001, "127.0.0.1", 2)
	expect(t, "ports", []int32{one, far}, []int32{int32(base + 1), int32(base + 3)})

	addr := r.broker.ListenAddrs()[0]
	r.listeners.Update([]upstream.Broker{{ID: 1, Addr: addr}})
	_, again := r.listeners.Advertise(1, "127.0.0.1", int32(portOf(t, addr)))
	expect(t, "port after the change of address", again, one)
	r.addr = net.JoinHostPort("127.0.0.1", strconv.Itoa(int(one)))
	c := r.dial(t)
	expect(t, "served by the new address", c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: c.producerID(), count: 1}))[0].code, 0)
}

// If the range of ports is too small or a port is taken, the log names the variable to change.
func TestPortProblemsAreLogged(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.BrokerCount = 2 })
	// If this fails, another process has the port, which is just as good.
	if taken, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(r.cfg.BrokerBase+1))); err == nil {
		defer taken.Close()
	}
	r.listeners.Update(brokersOf(r, 0, 1, 2))
	r.logged(t, "set BROKER_LISTEN_BASE to a free range")
	r.logged(t, "raise BROKER_LISTEN_COUNT")
	r.listeners.Update(brokersOf(r, 0, 1, 2))
	expect(t, "errors in the log, after another look", r.logs.FilterLevelExact(zap.ErrorLevel).Len(), 2)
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
