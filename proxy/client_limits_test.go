package proxy_test

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// elsewhere is a listener whose clients seem to be on another machine.
type elsewhere struct{ net.Listener }

type foreign struct{ *net.TCPConn }

func (l elsewhere) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return foreign{c.(*net.TCPConn)}, nil
}

func (foreign) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1} }

// The clients of one machine may have half of the connections.
func TestNoMachineTakesAllConnections(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) {
		c.MaxConnections = 4
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			return elsewhere{l}, err
		}
	})
	first, second := r.Dial(t), r.Dial(t)
	first.ProducerID()
	second.ProducerID()
	r.Dial(t).MustBeClosed()
	r.Logged(t, "192.0.2.1 has half of MAX_CONNECTIONS=4 open")
	first.Conn.Close()
	Eventually(t, "there is room again", func() bool {
		c := r.Dial(t)
		c.SendQuietly(ProduceRequest(9, 1, Plain(0, "a", 1)))
		_, err := ReadFrame(c.Conn)
		return err == nil
	})
}

// A client that invents producer ids must not use up the memory. Those without a batch in the
// last second go to the limited cache, however long DEDUP_IDLE is. Their retries are still
// recognised.
func TestInventedProducersTakeNoMemory(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.CacheBytes = 64 << 10 })
	c := r.Dial(t)
	const producers, most = 1000, 64 << 10 / proxy.WindowBytes
	for pid := range int64(producers) {
		Expect(t, "new", c.Produce(ProduceRequest(9, -1, Batch{PID: 5000 + pid, Count: 1})), []Answer{{0, 0, pid}})
	}
	Eventually(t, "they are given away", func() bool { return r.WindowStats().Windows <= most })
	Expect(t, "retry of the last", c.Produce(ProduceRequest(9, -1, Batch{PID: 5000 + producers - 1, Count: 1})), []Answer{{0, 0, producers - 1}})
}

// A producer's first batch has just been refused, and its second one is on its way already.
// Oncegate must still know that, however many producers there are. Otherwise the broker would
// store the second batch first.
func TestRefusedFirstBatchIsRemembered(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.CacheBytes = 1 })
	c := r.Dial(t)
	pid := c.ProducerID()
	c.Produce(ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})) // after that the broker would accept any sequence
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 19), nil, true })
	Expect(t, "the first", c.Produce(ProduceRequest(9, -1, Batch{PID: pid, Count: 1})), []Answer{{0, 19, -1}})
	r.SweepWindows(r.Common.Clock.Seconds() + 1) // the next second begins
	Expect(t, "the second", c.Produce(ProduceRequest(9, -1, Batch{PID: pid, First: 1, Count: 1})), []Answer{{0, 19, -1}})
	Expect(t, "the first again", c.Produce(ProduceRequest(9, -1, Batch{PID: pid, Count: 1})), []Answer{{0, 0, 1}})
}
