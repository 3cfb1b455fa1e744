package proxy

import (
	"cmp"
	"fmt"
	"slices"
)

// Broker is a broker and how it is, for a person to read.
type Broker struct {
	ID          int32
	Address     string // Kafka's
	Port        int    // the port that clients of Oncegate use; 0 if none is left
	Connections int    // client connections that lead to it now
	Trouble     string // why clients can't reach it; "" if they can, as far as is known
}

// Brokers returns the brokers by ascending id.
func (p *Proxy) Brokers() []Broker {
	failing := p.cfg.Cluster.Failing()
	p.listeners.mu.Lock()
	defer p.listeners.mu.Unlock()
	all := make([]Broker, 0, len(p.listeners.byNode))
	for id, b := range p.listeners.byNode {
		addr := *b.endpoint.addr.Load()
		one := Broker{ID: id, Address: addr, Port: b.port, Connections: int(b.endpoint.open.Load()), Trouble: failing[addr]}
		switch {
		case one.Trouble != "":
		case !b.gone.IsZero():
			one.Trouble = "Kafka does not name it any more"
		case b.port == 0:
			one.Trouble = "no port is left for it: raise BROKER_LISTEN_COUNT"
		case b.listener == nil:
			one.Trouble = fmt.Sprintf("Oncegate can't listen on port %d; the log says why", b.port)
		case b.endpoint.away.Load():
			one.Trouble = "the last client could not be connected to it"
		}
		all = append(all, one)
	}
	slices.SortFunc(all, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	return all
}
