package proxy

import (
	"net"
	"time"
)

// Addr returns the address of the bootstrap listener.
func (p *Proxy) Addr() net.Addr { return p.listeners.Addr() }

// Bootstrap returns the address that clients use as bootstrap server.
func (p *Proxy) Bootstrap() string { return p.listeners.Bootstrap() }

// Broker describes a broker and its state, for the status page.
type Broker struct {
	ID          int32
	Address     string // the address that the broker advertises
	Port        int    // the port that clients of Oncegate use; 0 if none is left
	Connections int    // client connections that lead to it now
	Trouble     string // why clients can't reach it; "" if they can, as far as Oncegate knows
	// Stores says that writes have just succeeded there. Open connections may work although no new one gets through.
	Stores bool
}

// Brokers returns the brokers by ascending node id.
func (p *Proxy) Brokers() []Broker {
	known := p.listeners.Brokers()
	stores := make(map[int32]bool)
	for _, s := range p.allSessions() {
		if s.Pipeline().HasJustSucceeded() {
			stores[s.Client().Endpoint.Node] = true
		}
	}
	all := make([]Broker, len(known))
	for i, b := range known {
		all[i] = Broker{ID: b.ID, Address: b.Address, Port: b.Port, Connections: b.Connections, Trouble: b.Trouble, Stores: stores[b.ID]}
	}
	return all
}

// Unbound returns an error that names the current brokers that clients can't reach because they
// have no listener. It returns nil if there are none.
func (p *Proxy) Unbound() error {
	_, err := p.listeners.Unbound()
	return err
}

// Deaf is like Unbound, but returns an error only if no broker has a listener. If only some lack one, clients
// see a cluster in which these brokers are down.
func (p *Proxy) Deaf() error {
	if all, err := p.listeners.Unbound(); all {
		return err
	}
	return nil
}

// Unreachable returns for how long all attempts to connect a client to a broker have failed, and the
// last error. It returns zero and nil if the last attempt succeeded, or if there was none.
func (p *Proxy) Unreachable() (time.Duration, error) { return p.kafka.Unreachable() }

// AuthenticatesClients reports whether clients have to log in to Oncegate.
func (p *Proxy) AuthenticatesClients() bool { return p.cfg.Credentials != nil }
