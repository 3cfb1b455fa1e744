package faults

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// Plan decides which fault strikes each Produce request. With the same fields and the
// same order of requests, the faults are always the same. Several proxies may share a
// plan.
type Plan struct {
	Seed  uint64
	Odds  map[Kind]float64 // the probability of each fault, for each request
	Limit int              // the maximum number of such faults, of all kinds together; 0: no limit
	Delay time.Duration    // of DelayAck
	// Watch, if not nil, is called at each [Moment] of each Produce request that
	// expects a response. Until Watch returns, nothing is passed on in the same
	// direction of the connection. Many goroutines call it.
	Watch func(Passage)
	// Received, if not nil, is called as soon as the response to a Produce request has been read.
	// Both frames come without their length prefix. Many goroutines call it.
	Received func(request, response []byte)

	mu      sync.Mutex
	random  *rand.Rand
	next    []Kind
	drawn   int
	counts  [kinds]int
	stopped bool
}

// String returns the plan in the form that Plan in test/kit/kafka reads.
func (p *Plan) String() string {
	fields := []string{fmt.Sprintf("seed=%d", p.Seed)}
	if p.Limit > 0 {
		fields = append(fields, fmt.Sprintf("limit=%d", p.Limit))
	}
	if p.Delay > 0 {
		fields = append(fields, fmt.Sprintf("delay=%v", p.Delay))
	}
	for _, k := range Kinds() {
		if p.Odds[k] > 0 {
			fields = append(fields, fmt.Sprintf("%v=%g", k, p.Odds[k]))
		}
	}
	return strings.Join(fields, " ")
}

// Next sets the faults of the next Produce requests, one for each request. The odds don't
// apply to them.
func (p *Plan) Next(of ...Kind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = append(p.next, of...)
}

// Stop prevents all further faults.
func (p *Plan) Stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
}

// Count returns how many faults of these kinds have happened. Without arguments it
// counts all kinds.
func (p *Plan) Count(of ...Kind) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for k, count := range p.counts {
		if len(of) == 0 || slices.Contains(of, Kind(k)) {
			n += count
		}
	}
	return n
}

// Counts lists the faults that have happened, by kind.
func (p *Plan) Counts() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var fields []string
	for _, k := range Kinds() {
		if p.counts[k] > 0 {
			fields = append(fields, fmt.Sprintf("%v=%d", k, p.counts[k]))
		}
	}
	return strings.Join(fields, " ")
}

// draw returns the fault for the next Produce request.
func (p *Plan) draw() Kind {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.random == nil {
		p.random = rand.New(rand.NewPCG(p.Seed, 0))
	}
	x := p.random.Float64() // drawn each time, so that Next doesn't change later faults
	if p.stopped {
		return None
	}
	if len(p.next) > 0 {
		k := p.next[0]
		p.next = p.next[1:]
		return k
	}
	if p.Limit > 0 && p.drawn >= p.Limit {
		return None
	}
	for _, k := range Kinds() {
		x -= p.Odds[k]
		if x < 0 {
			p.drawn++
			return k
		}
	}
	return None
}

// happened counts a fault that took place. A fault that was drawn may never take
// place, since its connection may break before.
func (p *Plan) happened(k Kind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts[k]++
}
