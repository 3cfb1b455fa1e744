package faults

import (
	"sync"
	"time"
)

// pace is how fast a proxy passes frames on.
type pace struct {
	mu     sync.Mutex
	lag    time.Duration
	lagged chan struct{} // closed when the lag changes
	paused chan struct{} // closed when the pause ends; nil: there is none
}

// SetLag delays every frame by d, one after the other, like a slow line. A new
// value, also 0, releases the frames that are held back now.
func (p *Proxy) SetLag(d time.Duration) {
	p.pace.mu.Lock()
	defer p.pace.mu.Unlock()
	if p.pace.lagged != nil {
		close(p.pace.lagged)
	}
	p.pace.lag = d
	p.pace.lagged = make(chan struct{})
}

// Pause passes nothing on until Resume. Connections stay open.
func (p *Proxy) Pause() {
	p.pace.mu.Lock()
	defer p.pace.mu.Unlock()
	if p.pace.paused == nil {
		p.pace.paused = make(chan struct{})
	}
}

// Resume ends a Pause.
func (p *Proxy) Resume() {
	p.pace.mu.Lock()
	defer p.pace.mu.Unlock()
	if p.pace.paused != nil {
		close(p.pace.paused)
		p.pace.paused = nil
	}
}

// wait returns when a frame may pass, or when its link has closed.
func (p *pace) wait(closed <-chan struct{}) {
	p.mu.Lock()
	lag, lagged, paused := p.lag, p.lagged, p.paused
	p.mu.Unlock()
	if lag > 0 {
		select {
		case <-time.After(lag):
		case <-lagged:
		case <-closed:
		}
	}
	if paused != nil {
		select {
		case <-paused:
		case <-closed:
		}
	}
}
