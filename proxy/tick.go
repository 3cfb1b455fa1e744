package proxy

import (
	"time"
)

// windowBytes is the memory that a producer's window takes, with its share of the map.
const windowBytes = 175

// trimEvery is the number of seconds between two releases of the journal's unused memory.
const trimEvery = 10

// tick does the periodic work, once a second, until the proxy stops. It updates the coarse clock,
// evicts idle windows, checks the sessions' limits, and expires old receipts and ids.
func (p *Proxy) tick() {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-ticker.C:
		}
		now := p.clock.Tick()
		p.sweepWindows(now)
		p.watchSessions()
		p.receipts.Sweep(time.Now())
		p.relay.Produce.Sweep(time.Now())
		p.common.Leaders.Sweep(time.Now())
		p.originals.Sweep(time.Now())
		p.ids.Sweep(time.Now(), now, uint32(p.cfg.Idle/time.Second))
		p.noticeLosses()
		p.watchOutages(now)
		p.stats.Messages.Failures.Sweep(time.Now(), p.cfg.Idle)
		if p.cfg.Journal != nil && now%trimEvery == 0 {
			p.receipts.Trim()
		}
	}
}

// sweepWindows moves idle windows to the cache of idle producers. If there are too many windows, a window
// counts as idle after one second without use. That is long enough for the batches that the client sent before
// its last response.
func (p *Proxy) sweepWindows(now uint32) {
	idle := uint32(max(1, p.cfg.Idle/time.Second))
	switch {
	case int64(p.windows.Stats().Windows)*windowBytes > p.cfg.CacheBytes:
		p.windows.Sweep(now - 1)
	case now > idle:
		p.windows.Sweep(now - idle)
	}
}

func (p *Proxy) watchSessions() {
	budgetAwaited := p.budget.IsScarce()
	roomAwaited := p.relay.Room.IsAwaited()
	now := p.clock.Now()
	for _, s := range p.allSessions() {
		s.Watch(now, budgetAwaited, roomAwaited)
	}
}
