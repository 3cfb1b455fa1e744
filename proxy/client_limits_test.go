package proxy

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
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
	r := newRig(t, func(c *Config) {
		c.MaxConnections = 4
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			return elsewhere{l}, err
		}
	})
	first, second := r.dial(t), r.dial(t)
	first.producerID()
	second.producerID()
	r.dial(t).mustBeClosed()
	r.logged(t, "192.0.2.1 has half of MAX_CONNECTIONS=4 open")
	first.conn.Close()
	eventually(t, "there is room again", func() bool {
		c := r.dial(t)
		c.sendQuietly(produceRequest(9, 1, plain(0, "a", 1)))
		_, err := readFrame(c.conn)
		return err == nil
	})
}

// A client that invents producer ids must not use up the memory. Those without a batch in the
// last second go to the limited cache, however long DEDUP_IDLE is. Their retries are still
// recognised.
func TestInventedProducersTakeNoMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.CacheBytes = 64 << 10 })
	c := r.dial(t)
	const producers, most = 1000, 64 << 10 / windowBytes
	for pid := range int64(producers) {
		expect(t, "new", c.produce(produceRequest(9, -1, testBatch{pid: 5000 + pid, count: 1})), []answerOf{{0, 0, pid}})
	}
	eventually(t, "they are given away", func() bool { return r.WindowStats().Windows <= most })
	expect(t, "retry of the last", c.produce(produceRequest(9, -1, testBatch{pid: 5000 + producers - 1, count: 1})), []answerOf{{0, 0, producers - 1}})
}

// A producer's first batch has just been refused, and its second one is on its way already.
// Oncegate must still know that, however many producers there are. Otherwise the broker would
// store the second batch first.
func TestRefusedFirstBatchIsRemembered(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.CacheBytes = 1 })
	c := r.dial(t)
	pid := c.producerID()
	c.produce(produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})) // after that the broker would accept any sequence
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 19), nil, true })
	expect(t, "the first", c.produce(produceRequest(9, -1, testBatch{pid: pid, count: 1})), []answerOf{{0, 19, -1}})
	r.sweepWindows(r.clock.Seconds() + 1) // the next second begins
	expect(t, "the second", c.produce(produceRequest(9, -1, testBatch{pid: pid, first: 1, count: 1})), []answerOf{{0, 19, -1}})
	expect(t, "the first again", c.produce(produceRequest(9, -1, testBatch{pid: pid, count: 1})), []answerOf{{0, 0, 1}})
}
