package listen_test

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/upstream"
)

// brokersOf returns a list of brokers with these ids. All lead to the embedded one.
func brokersOf(r *Rig, ids ...int32) (all []upstream.Broker) {
	for _, id := range ids {
		all = append(all, upstream.Broker{ID: id, Addr: r.Broker.ListenAddrs()[0]})
	}
	return all
}

// anyPorts gives each address of a range a free port of the machine, so that tests with a large range
// don't get in each other's way. To the proxy, its connections look as if they had come to the range.
type anyPorts struct {
	real [usualCount]atomic.Pointer[string]
}

const usualBase, usualCount = 9093, 98

func (a *anyPorts) configure(c *proxy.Config) {
	c.BrokerBase, c.BrokerCount = usualBase, usualCount
	c.Network = func(addr string) (net.Listener, error) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		meant, _ := net.ResolveTCPAddr("tcp", addr)
		if err != nil || meant.Port == 0 {
			return l, err
		}
		real := l.Addr().String()
		a.real[meant.Port-usualBase].Store(&real)
		return &standsFor{l, meant, &a.real[meant.Port-usualBase]}, nil
	}
}

// open returns the ports that are open.
func (a *anyPorts) open() (ports []int) {
	for i := range a.real {
		if a.real[i].Load() != nil {
			ports = append(ports, usualBase+i)
		}
	}
	return ports
}

type standsFor struct {
	net.Listener
	meant *net.TCPAddr
	real  *atomic.Pointer[string]
}

func (l *standsFor) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return cameTo{conn, l.meant}, err
}

func (l *standsFor) Close() error {
	l.real.Store(nil)
	return l.Listener.Close()
}

type cameTo struct {
	net.Conn
	meant *net.TCPAddr
}

func (c cameTo) LocalAddr() net.Addr { return c.meant }

// portsRig is a proxy with the usual range, in front of a cluster whose brokers the test names.
type portsRig struct {
	*Rig
	anyPorts
	ids atomic.Pointer[[]int32]
}

func newPortsRig(t *testing.T, ids ...int32) *portsRig {
	t.Helper()
	broker := NewBroker(t)
	r := new(portsRig)
	r.ids.Store(&ids)
	addr := broker.ListenAddrs()[0]
	port := portOf(t, addr)
	broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		for _, id := range *r.ids.Load() {
			resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: "127.0.0.1", Port: int32(port)})
		}
		return resp, nil, true
	})
	r.Rig = NewRigBefore(t, broker, []string{addr}, r.configure)
	return r
}

// at connects a client to a port of the range, or to the bootstrap address for 0.
func (r *portsRig) at(t *testing.T, port int) *Client {
	t.Helper()
	if r.BrokerAddr = r.Addr().String(); port != 0 {
		real := r.real[port-usualBase].Load()
		if real == nil {
			t.Fatalf("port %d is closed", port)
		}
		r.BrokerAddr = *real
	}
	return r.Dial(t)
}

// become changes the brokers, and returns the ports that a client is told then.
func (r *portsRig) become(c *Client, ids ...int32) string {
	r.ids.Store(&ids)
	var told []string
	for _, b := range c.Ask(kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse).Brokers {
		told = append(told, fmt.Sprintf("%d:%d", b.NodeID, b.Port))
	}
	slices.Sort(told)
	return strings.Join(told, " ")
}

// leadsTo returns the broker that a new connection to a port leads to.
func (r *portsRig) leadsTo(t *testing.T, port int) int32 {
	t.Helper()
	r.at(t, port).Ask(kmsg.NewPtrApiVersionsRequest())
	all := r.Probes()
	return all[len(all)-1].Client().Endpoint.Node
}

// A broker's port does not depend on which brokers Oncegate has met before.
func TestPortFollowsFromTheID(t *testing.T) {
	t.Parallel()
	for want, ids := range map[string][]int32{
		"1001:9190 1002:9189 1003:9188": {1001, 1002, 1003},
		"101:9111 201:9189 301:9178":    {101, 201, 301},
		"0:9093 100:9112 200:9190":      {0, 100, 200},
	} {
		for i := range ids { // one of them is down at the start
			r := newPortsRig(t, slices.Delete(slices.Clone(ids), i, i+1)...)
			Expect(t, "ports", r.become(r.at(t, 0), ids...), want)
		}
	}
}

// Three brokers have the same home. The lowest id gets it, and the log says so.
func TestPortsCollide(t *testing.T) {
	t.Parallel()
	for _, first := range []int32{97, 1001, 1090} {
		r := newPortsRig(t, first)
		Expect(t, "ports", r.become(r.at(t, 0), 1090, 1001, 97), "1001:9141 1090:9142 97:9190")
		for port, id := range map[int]int32{9141: 1001, 9142: 1090, 9190: 97} {
			Expect(t, "the broker at "+strconv.Itoa(port), r.leadsTo(t, port), id)
		}
		Expect(t, "warnings", r.Logs.FilterMessageSnippet("two brokers' node ids lead to the same port").Len() >= 2, true)
	}
}

// Many more brokers come and go than there are ports.
func TestPortsAreFreed(t *testing.T) {
	t.Parallel()
	r := newPortsRig(t, 1, 2)
	c := r.at(t, 0)
	for id := int32(1001); id < 1001+2*usualCount; id++ {
		if told := r.become(c, 1, 2, id); strings.Contains(told, ":0") {
			t.Fatal(told)
		}
	}
	Expect(t, "brokers without a listener", r.Unbound(), nil)
	Eventually(t, "only four brokers that are gone linger", func() bool { return len(r.open()) <= 7 && len(r.Brokers()) <= 7 })
}

// A broker that is gone keeps its port for a while, since it may only restart.
func TestPortLingers(t *testing.T) {
	t.Parallel()
	r := newPortsRig(t, 1, 2)
	r.become(r.at(t, 0), 1)
	Eventually(t, "Oncegate has asked itself", func() bool { return len(r.Config.Cluster.Brokers()) == 1 })
	Expect(t, "open ports", r.open(), []int{9094, 9095})
	later(r.Rig, 11*time.Minute)
	Expect(t, "open ports, later", r.open(), []int{9094})
	Expect(t, "brokers", len(r.Brokers()), 1)
}

// A broker without a port counts only while it is there, and gets one as soon as one is free.
func TestBrokerWithoutPortComesAndGoes(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.BrokerCount = 2 })
	r.Listeners.Update(brokersOf(r, 0, 1, 5))
	if r.Unbound() == nil {
		t.Fatal("three brokers have two ports")
	}
	r.Listeners.Update(brokersOf(r, 0, 1))
	Expect(t, "after it has left", r.Unbound(), nil)
	r.Listeners.Update(brokersOf(r, 0, 1, 5))
	r.Listeners.Update(brokersOf(r, 0, 5))
	Expect(t, "after another has left", r.Unbound(), nil)
}

// A client comes to a port that has passed to another broker. It keeps the connection, as Java's does,
// and asks for the brokers again and again. Only this connection is ended.
func TestClientAtTheWrongBroker(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, now  []int32
		wrong, right int
	}{
		"a freed port": {[]int32{1, 1001}, []int32{1, 1090}, 9190, 9094},
		"a collision":  {[]int32{1, 1090}, []int32{1, 1001, 1090}, 9190, 9094},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPortsRig(t, c.before...)
			r.ids.Store(&c.now)
			r.Listeners.Update(brokersOf(r.Rig, c.now...))
			wrong, right := r.at(t, c.wrong), r.at(t, c.right)
			wrong.Ask(kmsg.NewPtrApiVersionsRequest())
			r.become(right, c.now...)
			r.WatchSessions()
			wrong.Ask(kmsg.NewPtrApiVersionsRequest()) // one question is no sign
			for range 5 {
				r.become(right, c.now...)
			}
			again := r.at(t, c.wrong)
			again.Ask(kmsg.NewPtrApiVersionsRequest())
			r.WatchSessions()
			wrong.MustBeClosed()
			again.Ask(kmsg.NewPtrApiVersionsRequest())
			right.Ask(kmsg.NewPtrApiVersionsRequest())
		})
	}
}

// Clients log in themselves, and Oncegate has just been started. They get in at any broker's port.
func TestSparesForAnyID(t *testing.T) {
	t.Parallel()
	r := new(portsRig)
	r.Rig, _ = PassingRig(t, r.configure)
	for _, port := range []int{9097, 9111, 9179} {
		r.at(t, port).As("alice", "apple")
	}
	later(r.Rig, 2*time.Minute)
	Expect(t, "open ports, later", r.open(), []int{9093, 9094, 9095, 9096, 9190})
}

// A client lists all topics, and writes to one. Oncegate then asks only for that one.
func TestOnlyWrittenTopicsAreWatched(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	if err := r.Broker.CreateTopic("unwritten", 1, nil); err != nil {
		t.Fatal(err)
	}
	c := r.Dial(t)
	all := kmsg.NewPtrMetadataRequest()
	all.Version = 10
	Expect(t, "topics", len(c.Ask(all).(*kmsg.MetadataResponse).Topics), 2)
	Expect(t, "error", c.Produce(ProduceRequest(9, 1, Plain(1, "x", 1)))[0].Code, 0)
	var asked atomic.Pointer[[]string]
	r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		var names []string
		for _, one := range req.(*kmsg.MetadataRequest).Topics {
			names = append(names, *one.Topic)
		}
		if names != nil {
			asked.Store(&names)
		}
		return nil, nil, false
	})
	Eventually(t, "a refresh", func() bool { r.Config.Cluster.Refresh(); return asked.Load() != nil })
	Expect(t, "asked for", *asked.Load(), []string{Topic})
}
