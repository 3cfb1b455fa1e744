package listen

import (
	"net"
	"time"

	"github.com/oncegate/oncegate/proxy/internal/endpoint"
)

// If clients log in to Kafka themselves, a new Oncegate knows no broker until a client asks for
// them. But many clients use the bootstrap address only once, and then only the brokers' ports. So
// until the brokers are known, spare listeners on these ports lead to the bootstrap addresses. A
// client that reaches the wrong broker is refused by it, and asks for the brokers.
//
// A gateway opens the whole range. A sidecar's application may need some of these ports, so a sidecar
// opens those that STATE_DIR names. If it can't know them, it opens the others for a short time.

const (
	// fewSpares is how many of the first ports a sidecar always opens, besides the last one.
	fewSpares = 4
	// allSparesFor is how long the others are open. A client that has lost its connections tries
	// again within seconds.
	allSparesFor = time.Minute
	// metricsPort lies in the usual range, and many programs serve their metrics there. One open
	// port is enough for a client.
	metricsPort = 9100
)

func (l *Listeners) isSidecar() bool {
	return l.host == "localhost" || net.ParseIP(l.host).IsLoopback()
}

// openSpares opens the spare listeners, unless a broker is known; mu is held.
func (l *Listeners) openSpares() {
	if l.closed || len(l.byNode) > 0 || len(l.doors) > 0 {
		return
	}
	cfg, sidecar, now := &l.cfg, l.isSidecar(), time.Now()
	for i := range cfg.BrokerCount {
		port := cfg.BrokerBase + i
		var until time.Time
		if _, used := l.owners[port]; sidecar && !used && i >= fewSpares && i < cfg.BrokerCount-1 {
			if l.remembers || port == metricsPort {
				continue
			}
			until = now.Add(allSparesFor)
		}
		e := endpoint.New(l.cfg.Kafka, -1, "")
		e.Spare = port
		l.open(port, e, until) // if a broker needs a port that is in use, bind reports it
	}
	l.sweep(now)
}

// closeSpares closes the spare listeners; mu is held.
func (l *Listeners) closeSpares() {
	for port, d := range l.doors {
		if d.leads.Load().Spare != 0 {
			l.shut(port)
		}
	}
}

// HasClosed reports whether the spare listener of an endpoint is gone.
func (l *Listeners) HasClosed(spare *endpoint.Endpoint) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.doors[spare.Spare]
	return d == nil || d.leads.Load() != spare
}
