package proxy

import "time"

// windowBytes is the memory that a producer's window takes, with its share of the map.
const windowBytes = 175

// trimEvery is how often the journal gives back the memory that it did not use, in seconds.
const trimEvery = 10

// tick runs once a second. It updates the coarse clock, gives idle windows away, looks after
// the sessions, and ends old receipts.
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
		p.common.Leaders.Sweep(time.Now())
		p.keys.Sweep(time.Now(), now, uint32(p.cfg.Idle/time.Second))
		p.noticeLosses()
		if p.cfg.Journal != nil && now%trimEvery == 0 {
			p.receipts.Trim()
		}
	}
}

// sweepWindows gives idle windows away. If there are too many windows, each one counts as idle
// after a second without use. By then, everything has arrived that was sent before the last
// answer.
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
	scarce, crowded, now := p.budget.IsScarce(), p.relay.Room.IsAwaited(), p.clock.Now()
	for _, s := range p.allSessions() {
		s.Watch(now, scarce, crowded)
	}
}
