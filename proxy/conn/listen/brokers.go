package listen

import (
	"cmp"
	"fmt"
	"net"
	"slices"
)

// Broker describes a broker and its state; see proxy.Broker.
type Broker struct {
	ID          int32
	Address     string
	Port        int
	Connections int
	Trouble     string
	Listens     net.Addr // nil if it has no listener
}

// Brokers returns the brokers by ascending node id.
func (l *Listeners) Brokers() []Broker {
	failing := l.cfg.Kafka.Cluster.Failing()
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]Broker, 0, len(l.byNode))
	for id, b := range l.byNode {
		addr := b.endpoint.Addr()
		one := Broker{ID: id, Address: addr, Port: b.port, Connections: b.endpoint.Connections(), Trouble: failing[addr]}
		if b.listener != nil {
			one.Listens = b.listener.Addr()
		}
		switch {
		case one.Trouble != "": // Oncegate can't connect to it
		case !b.gone.IsZero():
			one.Trouble = "Kafka does not name it any more"
		case b.port == 0:
			one.Trouble = "no port is left for it: raise BROKER_LISTEN_COUNT"
		case b.listener == nil:
			one.Trouble = fmt.Sprintf("Oncegate can't listen on port %d; the log says why", b.port)
		case b.endpoint.Unreachable.Load():
			one.Trouble = "the last client could not be connected to it"
		}
		all = append(all, one)
	}
	slices.SortStableFunc(all, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// IsCutOff reports whether no client is connected to a broker, and none can be. Its other clients may still reach it, so
// that it stays a leader.
func (l *Listeners) IsCutOff(node int32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.byNode[node]
	return b != nil && b.endpoint.Connections() == 0 && (l.isDown(b.endpoint) || b.endpoint.Unreachable.Load())
}
