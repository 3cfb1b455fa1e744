package listen

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/ports"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
)

// Package ports decides which port each current broker gets. This file opens and closes the ports.

const (
	// lingerFor is how long a broker's previous port stays open, unless another broker needs it. The
	// broker may come back, and clients refresh their metadata only about every five minutes.
	lingerFor = 10 * time.Minute
	// minLingering is how many brokers that are gone may keep their ports in a small cluster. In a larger
	// cluster, the limit is the number of current brokers.
	minLingering = 4
	sweepEvery   = 10 * time.Second
)

// openPort is an open port of the brokers' range.
type openPort struct {
	listener net.Listener
	target   atomic.Pointer[endpoint.Endpoint]
	until    time.Time // when it is closed; zero for never
}

// assign gives the current brokers their ports. The caller holds mu.
func (l *Listeners) assign() {
	if l.closed {
		return
	}
	cfg, ids := &l.cfg, l.current()
	offsets, collisions := ports.Assign(ids, cfg.BrokerCount)
	for _, id := range ids {
		b, port := l.byNode[id], 0
		if offset, ok := offsets[id]; ok {
			port = cfg.BrokerBase + offset
		}
		if port != b.port {
			if b.listener != nil {
				l.openPorts[b.port].until = time.Now().Add(lingerFor)
			}
			b.port = port
			b.listener = nil
			b.logged = false
		}
	}
	for _, id := range ids {
		l.bind(l.byNode[id])
	}
	for _, b := range l.byNode {
		if b.listener != nil && l.openPorts[b.port].target.Load() != b.endpoint { // it is gone, and another broker has its port
			b.port, b.listener = 0, nil
		}
	}
	for _, c := range collisions {
		if b := l.byNode[c.ID]; b.port != 0 && !b.logged {
			b.logged = true
			home := l.byNode[c.With].port
			notice.PortShared.Log(l.cfg.Log,
				zap.Int32("broker", c.ID), zap.Int("port", b.port), zap.Int32("other_broker", c.With), zap.Int("other_port", home))
			// An Oncegate that knew only one of the two may have advertised this port for the other broker.
			l.stale.add(home, l.cfg.Clock.Now())
		}
	}
	l.sweep(time.Now())
	l.save()
}

// current returns the sorted node ids of the brokers that are not gone. The caller holds mu.
func (l *Listeners) current() []int32 {
	isGone := func(id int32) bool { return !l.byNode[id].gone.IsZero() }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.byNode)), isGone)
}

// bind opens a current broker's port, and makes it lead to that broker. It logs a problem only once,
// although each Metadata response causes another attempt. The caller holds mu.
func (l *Listeners) bind(b *brokerListener) {
	node, log := b.endpoint.Node, l.cfg.Log
	switch {
	case l.closed || b.listener != nil:
		return
	case b.port == 0:
		if !b.logged {
			notice.NoPortLeft.Log(log, zap.Int32("broker", node), zap.Int("BROKER_LISTEN_COUNT", l.cfg.BrokerCount))
		}
		b.logged = true
		return
	}
	addr := l.address(b.port)
	d, err := l.open(b.port, b.endpoint, time.Time{})
	if err != nil {
		if !b.logged {
			notice.PortTaken.Log(log, zap.Int32("broker", node), zap.String("address", addr), zap.Error(err))
		}
		b.logged = true
		return
	}
	log.Info("listening for a broker", zap.Int32("broker", node), zap.String("address", addr), zap.String("upstream", b.endpoint.Addr()))
	b.listener = d.listener
	l.refuse(d.listener, l.isDown(b.endpoint))
	if before, ok := l.owners[b.port]; ok && before != node {
		l.stale.add(b.port, l.cfg.Clock.Now())
	}
	l.owners[b.port] = node
}

func (l *Listeners) address(port int) string { return net.JoinHostPort(l.host, strconv.Itoa(port)) }

// open makes a port lead to e until a given time; zero means for ever. A port that is already open
// stays open, so no client is refused. The caller holds mu.
func (l *Listeners) open(port int, e *endpoint.Endpoint, until time.Time) (*openPort, error) {
	if d := l.openPorts[port]; d != nil {
		d.target.Store(e)
		d.until = until
		return d, nil
	}
	listener, err := l.cfg.Network(l.address(port))
	if err != nil {
		return nil, err
	}
	d := &openPort{listener: l.mayRefuse(listener), until: until}
	d.target.Store(e)
	l.openPorts[port] = d
	go l.accept(d.listener, d.target.Load)
	return d, nil
}

// closePort closes a port. Its connections stay open. The caller holds mu.
func (l *Listeners) closePort(port int) {
	d := l.openPorts[port]
	d.listener.Close()
	delete(l.openPorts, port)
	if b := l.byNode[d.target.Load().Node]; b != nil && b.listener == d.listener {
		b.port, b.listener = 0, nil
	}
}

// sweep forgets the brokers and closes the ports that have lingered long enough. If any still linger,
// it schedules itself again. The caller holds mu.
func (l *Listeners) sweep(now time.Time) {
	var gone []*brokerListener
	for _, b := range l.byNode {
		if !b.gone.IsZero() {
			gone = append(gone, b)
		}
	}
	slices.SortFunc(gone, func(a, b *brokerListener) int {
		return cmp.Or(b.gone.Compare(a.gone), cmp.Compare(a.endpoint.Node, b.endpoint.Node))
	})
	limit := max(minLingering, len(l.byNode)-len(gone))
	for i, b := range gone { // the most recently gone comes first
		if i < limit && now.Sub(b.gone) < lingerFor {
			continue
		}
		if b.listener != nil {
			l.closePort(b.port)
		}
		delete(l.byNode, b.endpoint.Node)
		l.routes = nil
	}
	l.followBrokers()
	again := len(gone) > 0
	for port, d := range l.openPorts {
		switch {
		case d.until.IsZero(): // it stays open
		case now.Before(d.until):
			again = true
		default:
			l.closePort(port)
		}
	}
	if again && l.sweeper == nil {
		l.sweeper = time.AfterFunc(sweepEvery, l.sweepAgain)
	}
}

// sweepAgain first applies the list of brokers that Oncegate has fetched itself. The last list may have
// come from a response to a client, and may have been stale.
func (l *Listeners) sweepAgain() {
	cluster := l.cfg.Kafka.Cluster
	if brokers := cluster.Brokers(); len(brokers) > 0 && cluster.Err() == nil {
		l.Update(brokers)
	}
	l.mu.Lock()
	l.sweeper = nil
	l.mu.Unlock()
	l.Sweep(time.Now())
}

// Sweep forgets the brokers and closes the ports that have lingered long enough at now.
func (l *Listeners) Sweep(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.sweep(now)
	}
}
