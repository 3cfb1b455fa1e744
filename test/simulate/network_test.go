package simulate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// network carries frames between the proxy and its peers.
type network struct {
	world    *world
	activity chan struct{} // the proxy has written to a connection or closed one

	mu        sync.Mutex
	all       []*conn
	dirty     []*conn // those of the activity
	listeners map[string]*listener
	names     map[string]int  // number of connections with each name
	down      map[string]bool // addresses that refuse connections
	killed    map[int]bool    // numbers of the gates that were killed
}

func newNetwork(w *world) *network {
	return &network{world: w, activity: make(chan struct{}, 1), listeners: make(map[string]*listener), names: make(map[string]int), down: make(map[string]bool), killed: make(map[int]bool)}
}

func refused(addr string) error {
	return &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: %w", addr, syscall.ECONNREFUSED)}
}

// dial connects the proxy to a broker.
func (n *network) dial(ctx context.Context, gate int, addr string) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	b := n.world.brokerAt(addr)
	n.mu.Lock()
	down := n.down[addr] || b == nil || n.killed[gate]
	n.mu.Unlock()
	if down {
		return nil, refused(addr)
	}
	c := n.newConn(gate, addr)
	c.dialer, c.peer = true, b
	return c, nil
}

// connect connects a client to the proxy. Clients with a new process for each message connect from
// 127.0.0.1 or from ::1: the proxy must treat both as the same host.
func (n *network) connect(addr string, p peer, name string) (*conn, error) {
	n.mu.Lock()
	l := n.listeners[addr]
	n.mu.Unlock()
	if l == nil {
		return nil, refused(addr)
	}
	c := n.newConn(l.gate, addr)
	c.peer = p
	c.name = n.named(name)
	if l, ok := p.(*link); ok && l.c.plan.short && n.world.chance(50, "host", c.name) {
		c.from = net.IPv6loopback
	}
	l.mu.Lock()
	l.backlog = append(l.backlog, c)
	l.cond.Broadcast()
	l.mu.Unlock()
	return c, nil
}

func (n *network) named(name string) string {
	n.names[name]++
	return fmt.Sprintf("%s#%d", name, n.names[name])
}

// listener is one of the proxy's listeners.
type listener struct {
	net     *network
	gate    int
	addr    string
	mu      sync.Mutex
	cond    sync.Cond
	backlog []*conn
	closed  bool
}

func (n *network) listen(gate int, addr string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[addr] != nil || n.killed[gate] {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: syscall.EADDRINUSE}
	}
	l := &listener{net: n, gate: gate, addr: addr}
	l.cond.L = &l.mu
	n.listeners[addr] = l
	return l, nil
}

func (n *network) allListeners() []*listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.listeners))
}

func (l *listener) Accept() (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.closed && len(l.backlog) == 0 {
		l.cond.Wait()
	}
	if l.closed {
		return nil, net.ErrClosed
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.mu.Lock()
	l.closed = true
	left := l.backlog
	l.backlog = nil
	l.cond.Broadcast()
	l.mu.Unlock()
	l.net.mu.Lock()
	if l.net.listeners[l.addr] == l {
		delete(l.net.listeners, l.addr)
	}
	l.net.mu.Unlock()
	for _, c := range left {
		c.Close()
	}
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(l.addr)) }

// changed notes that the proxy has written to c or closed it.
func (n *network) changed(c *conn) {
	n.mu.Lock()
	n.dirty = append(n.dirty, c)
	n.mu.Unlock()
	select {
	case n.activity <- struct{}{}:
	default:
	}
}

// collect takes the frames that the proxy has written. Their order doesn't depend on which of the
// proxy's goroutines was first.
func (n *network) collect() {
	n.mu.Lock()
	dirty := n.dirty
	n.dirty = nil
	n.mu.Unlock()
	slices.SortFunc(dirty, func(a, b *conn) int { return cmp.Compare(a.number, b.number) })
	dirty = slices.Compact(dirty)
	type taken struct {
		*conn
		base   string
		frames [][]byte
		closed bool
	}
	var all []taken
	for _, c := range dirty {
		out, closed := c.took()
		t := taken{conn: c, closed: closed, base: c.name}
		c.partial = append(c.partial, out...)
		for len(c.partial) >= 4 {
			size := int(binary.BigEndian.Uint32(c.partial))
			if len(c.partial) < 4+size {
				break
			}
			t.frames = append(t.frames, c.partial[4:4+size:4+size])
			c.partial = c.partial[4+size:]
		}
		if c.name == "" && len(t.frames) > 0 {
			t.base = n.whose(c, t.frames[0])
		}
		if len(t.frames) > 0 || closed {
			all = append(all, t)
		}
	}
	slices.SortStableFunc(all, func(a, b taken) int {
		if a.base != b.base || len(a.frames) == 0 || len(b.frames) == 0 {
			return cmp.Compare(a.base, b.base)
		}
		return bytes.Compare(a.frames[0], b.frames[0]) // a client never uses a correlation id twice
	})
	for _, t := range all {
		for _, f := range t.frames {
			n.world.note(t.conn, f)
		}
	}
	for _, t := range all {
		if t.name == "" && t.base != "" {
			t.name = n.named(t.base)
			t.conn.name = t.name
		}
		for _, f := range t.frames {
			if !t.cut {
				n.world.emitted(t.conn, f)
			}
		}
		if t.closed && !t.cut {
			n.closed(t.conn)
		}
	}
}

// whose returns the name of a connection to a broker. It depends on the first frame: on the client
// that sent it or, for the proxy's own requests, on the content. So names don't depend on which of
// the proxy's goroutines dialled first.
func (n *network) whose(c *conn, frame []byte) string {
	h, err := wire.ParseRequestHeader(frame)
	if err != nil {
		return c.addr + "/?"
	}
	who := n.world.sender(&h)
	c.of = who
	if h.Key == 0 && who == gateName {
		who += " resolving " + anyProducer(describeFrame(&h, frame))
	}
	if len(n.world.sites) > 1 {
		who += fmt.Sprint("@", n.world.siteOf(c).number)
	}
	return c.addr + "/" + who
}

// closed tells the peer that the proxy has closed c. A broker still processes requests that arrived
// before.
func (n *network) closed(c *conn) {
	c.cut = true
	if c.name == "" {
		return // it was never used
	}
	c.mu.Lock()
	dropped := c.linger == 0 && n.world.chance(50, "linger", c.name)
	c.mu.Unlock()
	if dropped {
		c.gone = true
	}
	n.deliver(c, fromProxy, 0, func() {
		if !c.dialer || dropped {
			c.gone = true
			c.peer.ended(c)
		}
	})
}

// deliver calls f when data that are sent now on c arrive. They arrive after all data that were sent
// before in the same direction.
func (n *network) deliver(c *conn, direction int, extra time.Duration, f func()) {
	w := n.world
	c.sent[direction]++
	at := w.now() + w.travel(w.roundTrip(c), c.name, direction, c.sent[direction]) + extra
	at = max(at, c.last[direction]+1)
	c.last[direction] = at
	w.at(at, f)
}

// parcel is the data that a peer sends to the proxy at one moment. All of it arrives at the same
// time.
type parcel struct {
	sent    time.Duration
	bytes   []byte
	arrived []func() // to be called on arrival
}

// send sends a frame to the proxy. Sometimes it arrives in two parts. If arrived is not nil, it is
// called when the whole frame has arrived.
func (n *network) send(c *conn, frame []byte, extra time.Duration, arrived func()) {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(frame)), uint32(len(frame)))
	b = append(b, frame...)
	w, p := n.world, c.parcel
	if p == nil || p.sent != w.now() || extra > 0 {
		if w.chance(10, "pieces", c.name, c.sent[toProxy]) {
			k := 1 + int(w.hash("piece", c.name, c.sent[toProxy])%uint64(len(b)-1))
			n.pack(c, extra, b[:k])
			b = b[k:]
		}
		p = n.pack(c, extra, nil)
	}
	p.bytes = append(p.bytes, b...)
	if arrived != nil {
		p.arrived = append(p.arrived, arrived)
	}
}

// pack sends a parcel. Further data of the same moment can still be added to it.
func (n *network) pack(c *conn, extra time.Duration, b []byte) *parcel {
	p := &parcel{sent: n.world.now(), bytes: b}
	c.parcel = p
	c.coming++
	has := c.has
	n.deliver(c, toProxy, extra, func() {
		c.coming--
		if c.cut || c.silent {
			return
		}
		c.acknowledge(has)
		c.arrive(p.bytes)
		if c.coming == 0 && c.over != nil {
			c.over()
		}
		for _, f := range p.arrived {
			f()
		}
	})
	return p
}

// hangUp closes the client's side of c, with or without a reset. The proxy can still read the data
// that the client has sent before. If data are still on their way, the proxy learns of the end when
// they arrive.
func (n *network) hangUp(c *conn, reset bool) {
	c.gone = true
	over := func() {
		if c.cut || c.silent {
			return
		}
		if !reset {
			c.acknowledge(c.has)
		}
		c.end(reset)
	}
	switch {
	case c.coming == 0:
		n.deliver(c, toProxy, 0, over)
	case c.over == nil:
		c.over = over
	}
}

// reset breaks c immediately for both sides. With stray, data that the proxy has sent still arrive.
func (n *network) reset(c *conn, stray bool) {
	if c.cut && c.gone {
		return
	}
	c.cut = true
	c.end(true)
	if !stray && !c.gone {
		c.gone = true
		c.peer.ended(c)
	}
}
