package faults

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Plan decides which fault strikes each Produce request. With the same text and the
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

// Parse reads a plan from a text of the form
//
//	seed=7 limit=40 delay=20ms lose-ack=0.1 cut-after=0.02
//
// Each kind of fault has a probability for each request. The limit applies to all
// faults together; without it, their number is not limited. The delay is for DelayAck.
func Parse(text string) (*Plan, error) {
	p := &Plan{Odds: make(map[Kind]float64)}
	var sum float64
	var err error
	for _, field := range strings.Fields(text) {
		name, value, _ := strings.Cut(field, "=")
		kind := slices.Index(kindNames[:], name)
		switch {
		case name == "seed":
			p.Seed, err = strconv.ParseUint(value, 10, 64)
		case name == "limit":
			p.Limit, err = strconv.Atoi(value)
		case name == "delay":
			p.Delay, err = time.ParseDuration(value)
		case kind > int(None):
			p.Odds[Kind(kind)], err = odds(value)
			sum += p.Odds[Kind(kind)]
		default:
			err = fmt.Errorf("unknown name: use seed, limit, delay or one of %v", Kinds())
		}
		if err != nil {
			return nil, fmt.Errorf("fault plan %q: %s: %w", text, field, err)
		}
	}
	if sum > 1 {
		return nil, fmt.Errorf("fault plan %q: the odds add up to more than 1", text)
	}
	if p.Odds[DelayAck] > 0 && p.Delay <= 0 {
		return nil, fmt.Errorf("fault plan %q: %v without a delay", text, DelayAck)
	}
	return p, nil
}

func odds(value string) (float64, error) {
	v, err := strconv.ParseFloat(value, 64)
	if err == nil && !(v >= 0 && v <= 1) {
		err = errors.New("the odds must be between 0 and 1")
	}
	return v, err
}

// String returns the plan in the form that Parse reads.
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
