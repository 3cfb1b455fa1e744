package hostile

import (
	"flag"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

var (
	connections = flag.Int("connections", 400, "how many connections are opened at the same time")
	times       = flag.Int("times", 5, "how often they are opened and closed")
)

// Connections are opened, produce, and end with a normal close or a reset. They must leave
// nothing behind. Goroutines and file descriptors go back to their old numbers. Memory grows
// with the first connections, but not after that. Oncegate remembers unacknowledged batches
// for IN_DOUBT_TTL, which is short here.
func TestConnectionsComeAndGo(t *testing.T) {
	g := startGate(t, "IN_DOUBT_TTL=1s")
	before := usageOf(t, g)
	var first, last usage
	for n := range *times {
		wave(t, g, *connections)
		last = settled(t, g, before)
		if n == *times/2 {
			first = last
		}
	}
	t.Logf("%d connections, %d times: before %v; after %d times %v; after the last %v", *connections, *times, before, *times/2+1, first, last)
	// The runtime and the admin server may need a few more goroutines and descriptors.
	if last.goroutines > before.goroutines+before.goroutines/20+2 {
		t.Errorf("goroutines went from %d to %d", before.goroutines, last.goroutines)
	}
	if last.fds > before.fds+before.fds/20+2 {
		t.Errorf("file descriptors went from %d to %d", before.fds, last.fds)
	}
	tolerated := 30 // in percent; the runtime's memory levels off after about ten times
	if *times >= 20 {
		tolerated = 5
	}
	if last.rss > first.rss+first.rss*tolerated/100 {
		t.Errorf("memory went from %d KiB to %d KiB", first.rss, last.rss)
	}
}

// wave opens connections, produces over each, with or without a producer id, and closes them.
func wave(t *testing.T, g *gate.Gate, n int) {
	t.Helper()
	conns := make([]*raw.Conn, n)
	var work sync.WaitGroup
	lane := make(chan int)
	for range 16 {
		work.Go(func() {
			for i := range lane {
				c, err := raw.Dial(g.Bootstrap(), time.Minute)
				if err != nil {
					t.Error(err)
					continue
				}
				conns[i] = c
				b := &raw.Batch{Topic: null.Topic, Partition: int32(i % 8), PID: int64(i), Values: [][]byte{make([]byte, 100)}}
				if i%2 == 0 {
					b.PID, b.Epoch, b.First = -1, -1, -1
				}
				if r, err := c.Ask(raw.Request(b)); err != nil {
					t.Error(err)
				} else if a := raw.AnswerOf(r); a.Code != 0 {
					t.Errorf("error %d", a.Code)
				}
			}
		})
	}
	for i := range n {
		lane <- i
	}
	close(lane)
	work.Wait()
	for i, c := range conns {
		if c == nil {
			continue
		}
		if i%3 == 0 {
			c.Conn.(*net.TCPConn).SetLinger(0) // a reset
		}
		c.Close()
	}
}

// settled waits until the connections of a wave are gone.
func settled(t *testing.T, g *gate.Gate, before usage) (u usage) {
	t.Helper()
	wait.For(wait.Limit, func() bool {
		u = usageOf(t, g)
		return u.goroutines <= before.goroutines+2 && u.fds <= before.fds+2
	})
	return u
}

// Clients that break off and reconnect as fast as they can do not keep others from being served.
// Each has one connection at a time, so they reach MAX_CONNECTIONS only if Oncegate goes on counting
// connections that have ended.
func TestReconnectStorm(t *testing.T) {
	g := startGate(t, "MAX_CONNECTIONS=50")
	stop := make(chan struct{})
	var storm sync.WaitGroup
	var ended atomic.Int64
	for range 8 {
		storm.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-stop:
					return
				default:
				}
				conn, err := net.Dial("tcp", g.Bootstrap())
				if err != nil {
					continue
				}
				conn.Write([]byte{0, 0, 0, 50, 0, 0, 0, 9}[:n%9])
				conn.(*net.TCPConn).CloseWrite()
				conn.SetReadDeadline(time.Now().Add(wait.Limit))
				io.Copy(io.Discard, conn) // until Oncegate has closed its side
				conn.Close()
				ended.Add(1)
			}
		})
	}
	defer storm.Wait()
	defer close(stop)
	wait.Until(t, "the storm has had ten times MAX_CONNECTIONS", func() bool { return ended.Load() > 500 })
	for n := range 100 {
		if !served(g) {
			t.Fatalf("client %d is not served; %d connections were refused", n, g.Metric(t, "oncegate_connections_refused_total"))
		}
	}
}

// Connections beyond MAX_CONNECTIONS are closed at once. When others close, there is room
// again.
func TestTooManyConnections(t *testing.T) {
	g := startGate(t, "MAX_CONNECTIONS=20", "FRAME_TIMEOUT=10m")
	var open []net.Conn
	for range 20 {
		open = append(open, dial(t, g))
	}
	wait.Until(t, "all are counted", func() bool { return g.Metric(t, "oncegate_connections") == 20 })
	awaitEnd(t, dial(t, g))
	open[0].Close()
	wait.Until(t, "one has left", func() bool { return g.Metric(t, "oncegate_connections") == 19 })
	if !served(g) {
		t.Error("there is no room again")
	}
}

// Connections that never send anything can block others only for FRAME_TIMEOUT.
func TestSilentConnections(t *testing.T) {
	g := startGate(t, "MAX_CONNECTIONS=20", "FRAME_TIMEOUT=1s")
	var silent []net.Conn
	for range 20 {
		silent = append(silent, dial(t, g))
	}
	awaitEnd(t, silent...)
	wait.Until(t, "others are served", func() bool { return served(g) })
}
