package simulate

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/upstream"
)

const (
	gateName      = "oncegate" // client id of the proxy's own requests
	bootstrapAddr = "127.0.0.1:9092"
	brokerBase    = 9093
)

// gate is one start of the proxy.
type gate struct {
	number  int
	proxy   *proxy.Proxy
	stop    context.CancelFunc
	journal *journal.Journal
	dir     string
	ran     chan struct{} // closed when Cluster.Run has returned
	ended   chan struct{} // closed when everything has ended
}

// startGate starts the proxy in the same way as cmd/oncegate.
func (w *world) startGate() {
	g := &gate{number: len(w.gates), ran: make(chan struct{}), ended: make(chan struct{})}
	w.gates = append(w.gates, g)
	log := w.proxyLog()
	jitter := w.jitter(g.number)
	up := upstream.Config{
		ClientID: gateName, DialTimeout: 2 * time.Second, RefreshInterval: 5 * time.Second, Log: log, Jitter: jitter,
		Network: func(ctx context.Context, addr string) (net.Conn, error) { return w.net.dial(ctx, g.number, addr) },
	}
	for _, b := range w.brokers {
		up.Brokers = append(up.Brokers, b.addr)
	}
	dialer := upstream.NewDialer(up)
	cluster := upstream.NewCluster(up, dialer)
	cfg := proxy.Config{
		Dialer: dialer, Cluster: cluster, Bootstrap: up.Brokers,
		Listen: bootstrapAddr, BrokerBase: brokerBase, BrokerCount: 16,
		MaxFrame: 1 << 20, MemoryBudget: 1 << 20, FrameTimeout: 5 * time.Second, GiveUp: w.plan.giveUp,
		Idle: w.plan.idle, RaiseAcks: true, Stamp: w.dedup, InDoubtTTL: 5 * time.Minute, CacheBytes: 64 << 10, Log: log, Jitter: jitter,
		Network: func(addr string) (net.Listener, error) { return w.net.listen(g.number, addr) },
	}
	if w.plan.journal && w.dedup {
		w.openJournal(g, &cfg, log)
	}
	p, err := proxy.Start(cfg)
	if err != nil {
		w.violate("the proxy doesn't start: %v", err)
		return
	}
	running, stop := context.WithCancel(context.Background())
	g.proxy, g.stop = p, stop
	go func() {
		defer close(g.ran)
		cluster.Run(running)
	}()
}

func (w *world) openJournal(g *gate, cfg *proxy.Config, log *zap.Logger) {
	g.dir = filepath.Join(w.dir, strconv.Itoa(g.number))
	if g.number > 0 {
		// Use the journal as it was when the previous process was killed. In this simulation,
		// that process still writes to its own journal until its goroutines have ended.
		if err := os.CopyFS(g.dir, os.DirFS(filepath.Join(w.dir, "left"))); err != nil {
			w.violate("copying the previous journal: %v", err)
		}
	}
	var err error
	if g.journal, err = journal.Open(journal.Config{Dir: g.dir, Size: 1 << 20, Log: log}); err != nil {
		w.violate("opening the journal: %v", err)
	}
	cfg.Journal = g.journal
}

func (w *world) gate() *gate { return w.gates[len(w.gates)-1] }

// kill simulates kill -9: whatever the proxy's goroutines still do has no effect.
func (w *world) kill(g *gate) {
	w.leaveJournal(g)
	w.net.kill(g)
	at, cancel := context.WithCancel(context.Background())
	cancel()
	go w.shutDown(at, g)
}

// leaveJournal copies the journal for the next process.
func (w *world) leaveJournal(g *gate) {
	if g.journal == nil {
		return
	}
	left := filepath.Join(w.dir, "left")
	os.RemoveAll(left)
	if err := os.CopyFS(left, os.DirFS(g.dir)); err != nil {
		w.violate("copying the journal: %v", err)
	}
}

// shutDown ends a gate gracefully, and returns when all its goroutines have ended.
func (w *world) shutDown(within context.Context, g *gate) {
	if g.proxy == nil {
		return
	}
	context.AfterFunc(within, g.stop)
	g.proxy.Shutdown(within)
	g.stop()
	<-g.ran
	if g.journal != nil {
		g.journal.Close()
	}
	close(g.ended)
	w.mu.Lock()
	w.finished++
	w.mu.Unlock()
	w.net.poke()
}

func (n *network) poke() {
	select {
	case n.activity <- struct{}{}:
	default:
	}
}

// kill closes the gate's listeners and resets its connections. Data that it has sent to brokers may
// still arrive.
func (n *network) kill(g *gate) {
	n.mu.Lock()
	n.killed[g.number] = true
	var mine []*conn
	for _, c := range n.all {
		if c.gate == g.number {
			mine = append(mine, c)
		}
	}
	for addr, l := range n.listeners {
		if l.gate == g.number {
			delete(n.listeners, addr)
		}
	}
	n.mu.Unlock()
	for _, c := range mine {
		if c.cut {
			continue
		}
		c.mu.Lock()
		linger := c.linger
		c.mu.Unlock()
		stray := c.dialer && (linger < 0 || n.world.chance(50, "kill", c.name))
		n.reset(c, stray)
	}
}
