package listen

import (
	"net"
	"time"

	"github.com/oncegate/oncegate/proxy/conn/endpoint"
)

// If clients log in to Kafka themselves, a new Oncegate knows no broker until a client fetches
// metadata. But many clients use the bootstrap address only once, and after that only the brokers'
// ports. So until the brokers are known, spare listeners on these ports lead to the bootstrap
// addresses. If a client reaches the wrong broker, that broker refuses its request, and the client
// fetches metadata.
//
// A gateway opens the whole range. A sidecar's application may need some of these ports, so a sidecar
// opens a few, and those that STATE_DIR names. If it has no record of the previous ports, it also opens
// the rest for a short time.

const (
	// minSpares is how many ports at the start of the range a sidecar always opens. It also opens the last port.
	minSpares = 4
	// allSparesFor is how long the rest stay open. A client that has lost its connections tries
	// again within seconds.
	allSparesFor = time.Minute
	// metricsPort is skipped: it lies in the usual range, and many programs serve their metrics there. One
	// open port is enough for a client.
	metricsPort = 9100
)

func (l *Listeners) isSidecar() bool {
	return l.host == "localhost" || net.ParseIP(l.host).IsLoopback()
}

// openSpares opens the spare listeners, unless a broker is known. The caller holds mu.
func (l *Listeners) openSpares() {
	if l.closed || len(l.byNode) > 0 || len(l.openPorts) > 0 {
		return
	}
	cfg, sidecar, now := &l.cfg, l.isSidecar(), time.Now()
	for i := range cfg.BrokerCount {
		port := cfg.BrokerBase + i
		var until time.Time
		_, used := l.owners[port]
		always := i < minSpares || i == cfg.BrokerCount-1
		if sidecar && !used && !always {
			if l.remembers || port == metricsPort {
				continue
			}
			until = now.Add(allSparesFor)
		}
		e := endpoint.New(l.cfg.Kafka, -1, "")
		e.SparePort = port
		l.open(port, e, until) // if a broker needs a port that is in use, bind reports it
	}
	l.sweep(now)
}

// closeSpares closes the spare listeners. The caller holds mu.
func (l *Listeners) closeSpares() {
	for port, d := range l.openPorts {
		if d.target.Load().IsSpare() {
			l.closePort(port)
		}
	}
}

// HasClosed reports whether the spare listener of an endpoint is gone.
func (l *Listeners) HasClosed(spare *endpoint.Endpoint) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.openPorts[spare.SparePort]
	return d == nil || d.target.Load() != spare
}
