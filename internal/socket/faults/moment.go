package faults

import "fmt"

// Moment is a point on a Produce request's way through a proxy. What it means for
// Oncegate depends on where the proxy stands: between client and Oncegate, or
// between Oncegate and the broker.
type Moment int

const (
	// Asked: the request has been read, but not passed on yet.
	Asked Moment = iota
	// Answered: the response has been read, but not passed on yet.
	Answered
	// Returned: the response has been passed on.
	Returned
)

func (m Moment) String() string {
	return [...]string{"asked", "answered", "returned"}[m]
}

// Passage is a Produce request that has reached a moment.
type Passage struct {
	Moment   Moment
	ClientID string // from the request's header
}

// Break is a way to break open connections.
type Break int

const (
	// Cut closes both sides.
	Cut Break = iota
	// Reset ends both sides with a TCP reset.
	Reset
	// HalfOpen stops passing data on, in both directions. The connections stay open,
	// and neither side learns that the other has closed.
	HalfOpen
)

func (b Break) String() string { return [...]string{"cut", "reset", "half-open"}[b] }

// Break breaks all connections that are open now.
func (p *Proxy) Break(how Break) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		switch how {
		case Cut:
			l.closeBoth()
		case Reset:
			l.client.SetLinger(0)
			l.server.SetLinger(0)
			l.closeBoth()
		case HalfOpen:
			l.frozen.Store(true)
		default:
			panic(fmt.Sprintf("faults: unknown Break %d", how))
		}
	}
}
