package simulate

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// where says which connection, broker and client a moment concerns.
type where struct {
	conn   *conn
	broker *broker // nil if conn is a client's connection, or one to the store
	client string
}

// strike is the effect of faults on the current request.
type strike struct {
	delay       time.Duration
	code        int16         // the broker's error
	stray       bool          // the connection is reset, but the request still arrives
	uncommitted time.Duration // how long its batches lie above the high watermark before the error
}

// moment counts a moment and runs the faults that are planned for it.
func (w *world) moment(m moment, at where) (s strike) {
	w.counted[m]++
	for _, f := range w.plan.faults {
		if f.moment == m && w.isDue(f) && !w.clientsDone() && !w.over {
			w.tracef("FAULT %v", f)
			w.struck = append(w.struck, f)
			if w.lossy == 0 && f.action != closeClient {
				w.lossy = w.now()
			}
			w.do(f, at, &s)
		}
	}
	return s
}

// isDue reports whether a fault strikes at this occurrence of its moment.
func (w *world) isDue(f fault) bool {
	if f.nth > 0 {
		return f.nth == w.counted[f.moment]
	}
	return w.now() >= f.from && !slices.Contains(w.struck, f)
}

func (w *world) do(f fault, at where, s *strike) {
	switch f.action {
	case resetClient, closeClient:
		c := w.clientConn(at)
		if c == nil {
			return
		}
		if f.action == resetClient {
			w.net.reset(c, false)
		} else if !c.gone {
			w.net.hangUp(c, false)
			c.peer.ended(c)
		}
	case resetUpstream, strayUpstream:
		if c := w.upstreamConn(at); c != nil {
			s.stray = f.action == strayUpstream
			w.net.reset(c, s.stray)
		}
	case silenceClient, silenceUpstream:
		c := w.upstreamConn(at)
		if f.action == silenceClient {
			c = w.clientConn(at)
		}
		if c != nil {
			c.silent = true
			w.after(keepAlive, func() { w.net.reset(c, false) })
		}
	case slow:
		s.delay += f.time
	case refuse, failAfter:
		s.code = f.code
	case restartBroker:
		if b := w.nearBroker(at); b.up {
			b.stop()
			w.after(f.time, func() {
				w.tracef("broker %d is back", b.id)
				b.start(f.forget)
			})
		}
	case moveLeader:
		for _, p := range w.log.partitions {
			if n := int32(len(w.brokers)); n > 1 && p.leader == w.nearBroker(at).id {
				p.move((p.leader + 1 + int32(w.hash("move", len(w.struck))%uint64(n-1))) % n)
				w.tracef("broker %d leads partition %d", p.leader, p.index)
			}
		}
	case elect:
		for _, p := range w.log.partitions[:cmp.Or(f.only, len(w.log.partitions))] {
			w.handOver(p)
		}
	case rollBroker:
		w.roll(w.brokers[f.broker], f.time)
	case loseAppend:
		s.code, s.uncommitted = codeTimedOut, f.time
	case rewindStore:
		if w.store != nil {
			w.store.strike(f, at.conn)
		}
		w.restartProxy(w.sites[w.hash("dies", len(w.struck))%uint64(len(w.sites))], fault{action: killProxy, time: 200 * time.Millisecond})
	case refuseLetters:
		w.log.mu.Lock()
		w.log.lettersRefused = w.now() + f.time
		w.log.mu.Unlock()
	case killProxy, drainProxy:
		if !w.direct {
			w.restartProxy(w.siteOf(at.conn), f)
		}
	case cutStore, stallStore, restartStore, emptyStore, lateStore:
		if w.store != nil {
			w.store.strike(f, at.conn)
		}
	}
}

// handOver makes the next broker the leader of a partition.
func (w *world) handOver(p *partition) {
	p.move((p.leader + 1) % int32(len(w.brokers)))
	w.tracef("broker %d leads partition %d", p.leader, p.index)
}

// roll restarts a broker with a controlled shutdown: it hands its partitions over before it stops.
func (w *world) roll(b *broker, down time.Duration) {
	for _, p := range w.log.partitions {
		if p.leader == b.id {
			w.handOver(p)
		}
	}
	const shutdown = 300 * time.Millisecond
	w.after(shutdown, b.stop)
	w.after(shutdown+down, func() {
		w.tracef("broker %d is back", b.id)
		b.start(false)
	})
}

// keepAlive is the time after which a kernel closes a silent connection.
const keepAlive = 30 * time.Second

// restartProxy ends the proxy and starts it again after a while.
func (w *world) restartProxy(s *site, f fault) {
	if s.restarting {
		return
	}
	g := s.gate
	s.restarting = true
	if f.action == killProxy {
		w.kill(g)
		w.after(f.time, func() { w.startGate(s) })
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	go func() {
		defer cancel()
		w.shutDown(ctx, g)
	}()
	var again func()
	again = func() {
		select {
		case <-g.ended:
			w.leaveJournal(g)
			w.startGate(s)
		default:
			w.after(f.time, again)
		}
	}
	w.after(f.time, again)
}

func (w *world) brokerAt(addr string) *broker {
	for _, b := range w.brokers {
		if b.addr == addr {
			return b
		}
	}
	return nil
}

// clientConn returns the client's connection to the proxy that a moment concerns, or nil.
func (w *world) clientConn(at where) *conn {
	if at.broker == nil {
		return at.conn
	}
	for _, s := range w.streams {
		if l := s.links[at.broker.id]; l != nil && s.name == at.client {
			return l.conn
		}
	}
	for _, c := range w.clients {
		if c.name != at.client {
			continue
		}
		if l := c.links[w.siteOf(at.conn).listenerOf(at.broker)]; l != nil {
			return l.conn
		}
	}
	return nil
}

// upstreamConn returns the proxy's connection to a broker that a moment concerns, or nil.
func (w *world) upstreamConn(at where) *conn {
	if at.broker != nil {
		return at.conn
	}
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	for i := len(w.net.all) - 1; i >= 0; i-- {
		c := w.net.all[i]
		if b, ok := c.peer.(*broker); ok && !c.cut && c.of == at.client && w.siteOf(c).listenerOf(b) == at.conn.addr {
			return c
		}
	}
	return nil
}

// nearBroker returns the broker that a moment concerns.
func (w *world) nearBroker(at where) *broker {
	if at.broker != nil {
		return at.broker
	}
	for _, b := range w.brokers {
		if w.siteOf(at.conn).listenerOf(b) == at.conn.addr {
			return b
		}
	}
	return w.brokers[0]
}
