package proxy

import (
	"net"
	"strconv"
)

// If clients log in to Kafka themselves, a new Oncegate knows no broker until a client asks for
// them. But many clients use the bootstrap address only once, and then only the brokers' ports. So
// until the brokers are known, spare listeners on these ports lead to the bootstrap addresses. A
// client that reaches the wrong broker is refused by it, and asks for the brokers.

// fewSpares is how many of the first ports a sidecar opens, besides the last one. Its application
// may need the others, and one open port is enough for a client.
const fewSpares = 4

// openSpares opens the spare listeners, unless a broker is known.
func (l *listeners) openSpares() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || len(l.byNode) > 0 || len(l.spares) > 0 {
		return
	}
	cfg := &l.proxy.cfg
	sidecar := l.host == "localhost" || net.ParseIP(l.host).IsLoopback()
	l.spares = make(map[int]net.Listener)
	for i := range cfg.BrokerCount {
		if sidecar && i >= fewSpares && i < cfg.BrokerCount-1 {
			continue
		}
		// If a broker needs a port that is in use, bind reports it.
		port := cfg.BrokerBase + i
		if listener, err := cfg.Network(net.JoinHostPort(l.host, strconv.Itoa(port))); err == nil {
			l.spares[port] = listener
			e := newEndpoint(l.proxy, -1, "")
			e.spare = port
			go l.accept(listener, e)
		}
	}
}

// closeSpares closes the spare listeners; mu is held.
func (l *listeners) closeSpares() {
	for _, listener := range l.spares {
		listener.Close()
	}
	l.spares = nil
}

// isAstray reports whether the session came through a spare listener, and that is closed by now. It
// has to end, since it may lead to another broker than its client thinks.
func (s *session) isAstray() bool {
	if s.endpoint.spare == 0 {
		return false
	}
	l := s.proxy.listeners
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.spares[s.endpoint.spare] == nil
}
