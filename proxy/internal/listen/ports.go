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

	"github.com/oncegate/oncegate/internal/ports"
	"github.com/oncegate/oncegate/proxy/internal/endpoint"
)

// The package ports says which port each current broker has. This file opens and closes them.

const (
	// lingerFor is how long a port stays open for a broker that has left it, unless another broker
	// needs it. The broker may come back, and clients ask for the brokers every five minutes or so.
	lingerFor = 10 * time.Minute
	// fewGone is how many brokers that are gone may linger in a small cluster. In a larger one, as
	// many may as it has now.
	fewGone    = 4
	sweepEvery = 10 * time.Second
)

// door is an open port of the brokers' range.
type door struct {
	listener net.Listener
	leads    atomic.Pointer[endpoint.Endpoint]
	until    time.Time // when it is closed; zero for never
}

// assign gives the current brokers their ports; mu is held.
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
				l.doors[b.port].until = time.Now().Add(lingerFor)
			}
			b.port, b.listener, b.logged = port, nil, false
		}
	}
	for _, id := range ids {
		l.bind(l.byNode[id])
	}
	for _, b := range l.byNode {
		if b.listener != nil && l.doors[b.port].leads.Load() != b.endpoint { // it is gone
			b.port, b.listener = 0, nil
		}
	}
	for _, c := range collisions {
		if b := l.byNode[c.ID]; b.port != 0 && !b.logged {
			b.logged = true
			home := l.byNode[c.With].port
			l.cfg.Log.Warn("the ids of two brokers lead to the same port, so one of them uses another port while both are there: set BROKER_LISTEN_COUNT to another number, best above the highest id",
				zap.Int32("broker", c.ID), zap.Int("port", b.port), zap.Int32("other_broker", c.With), zap.Int("other_port", home))
			l.doubts.add(home, l.cfg.Clock.Now()) // an Oncegate that knew only one of them has told otherwise
		}
	}
	l.sweep(time.Now())
	l.save()
}

// current returns the ids of the brokers that are not gone, in order; mu is held.
func (l *Listeners) current() []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.byNode)), func(id int32) bool { return !l.byNode[id].gone.IsZero() })
}

// bind makes a current broker's port lead to it; mu is held. It logs a problem only once, though
// clients ask again and again.
func (l *Listeners) bind(b *brokerListener) {
	node, log := b.endpoint.Node, l.cfg.Log
	switch {
	case l.closed || b.listener != nil:
		return
	case b.port == 0:
		if !b.logged {
			log.Error("no port is left for a broker: raise BROKER_LISTEN_COUNT", zap.Int32("broker", node), zap.Int("BROKER_LISTEN_COUNT", l.cfg.BrokerCount))
		}
		b.logged = true
		return
	}
	addr := l.address(b.port)
	d, err := l.open(b.port, b.endpoint, time.Time{})
	if err != nil {
		if !b.logged {
			log.Error("can't listen on a broker's port, so clients can't reach that broker: free the port, or set BROKER_LISTEN_BASE to a free range", zap.Int32("broker", node), zap.String("address", addr), zap.Error(err))
		}
		b.logged = true
		return
	}
	log.Info("listening for a broker", zap.Int32("broker", node), zap.String("address", addr), zap.String("upstream", b.endpoint.Addr()))
	b.listener = d.listener
	if before, ok := l.owners[b.port]; ok && before != node {
		l.doubts.add(b.port, l.cfg.Clock.Now())
	}
	l.owners[b.port] = node
}

func (l *Listeners) address(port int) string { return net.JoinHostPort(l.host, strconv.Itoa(port)) }

// open makes a port lead to e until some time, zero for ever; mu is held. A port that is open
// already refuses no client meanwhile.
func (l *Listeners) open(port int, e *endpoint.Endpoint, until time.Time) (*door, error) {
	if d := l.doors[port]; d != nil {
		d.leads.Store(e)
		d.until = until
		return d, nil
	}
	listener, err := l.cfg.Network(l.address(port))
	if err != nil {
		return nil, err
	}
	d := &door{listener: listener, until: until}
	d.leads.Store(e)
	l.doors[port] = d
	go l.accept(listener, d.leads.Load)
	return d, nil
}

// shut closes a port; mu is held. Its connections stay.
func (l *Listeners) shut(port int) {
	d := l.doors[port]
	d.listener.Close()
	delete(l.doors, port)
	if b := l.byNode[d.leads.Load().Node]; b != nil && b.listener == d.listener {
		b.port, b.listener = 0, nil
	}
}

// sweep forgets the brokers and closes the ports whose time is over; mu is held. It runs again as
// long as any are left that linger.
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
	most := max(fewGone, len(l.byNode)-len(gone))
	for i, b := range gone { // the last to go comes first
		if i < most && now.Sub(b.gone) < lingerFor {
			continue
		}
		if b.listener != nil {
			l.shut(b.port)
		}
		delete(l.byNode, b.endpoint.Node)
		l.routes = nil
	}
	again := len(gone) > 0
	for port, d := range l.doors {
		switch {
		case d.until.IsZero():
		case now.Before(d.until):
			again = true
		default:
			l.shut(port)
		}
	}
	if again && l.sweeper == nil {
		l.sweeper = time.AfterFunc(sweepEvery, l.sweepAgain)
	}
}

// sweepAgain first takes Oncegate's own list of brokers: the last one may have been an old one, from
// an answer to a client.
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

// Sweep forgets the brokers and closes the ports whose time is over at now.
func (l *Listeners) Sweep(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.sweep(now)
	}
}
