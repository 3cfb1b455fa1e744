package relay

import (
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/proxy/step"
)

// conn implements step.Conn, writer.Conn and login.Client for a session. Those interfaces explain the methods.
type conn struct{ s *Session }

func (c conn) Lock()                                       { c.s.mu.Lock() }
func (c conn) Unlock()                                     { c.s.mu.Unlock() }
func (c conn) Wake()                                       { c.s.wakeUp() }
func (c conn) FlushResponses()                             { c.s.out.flush() }
func (c conn) CheckForDisconnect(now int64, mayProbe bool) { c.s.out.checkForDisconnect(now, mayProbe) }
func (c conn) Kill()                                       { c.s.Kill() }
func (c conn) Connect() error                              { return c.s.up.ensureConnected() }
func (c conn) HasMore() bool                               { return c.s.reader.in.HasMore() }
func (c conn) Consumed() int64                             { return c.s.reader.in.Consumed() }
func (c conn) Reads() uint64                               { return c.s.reader.in.Reads() }
func (c conn) StopReading()                                { c.s.reader.in.Stop() }
func (c conn) Log() *zap.Logger                            { return c.s.client.Log() }
func (c conn) SetUser(user string)                         { c.s.reader.setUser(user) }
func (c conn) LogsInItself()                               { c.s.client.SASLPassthrough.Store(true) }

func (c conn) Flush() { c.s.reader.flush() }

func (c conn) RoundTrip(req kmsg.Request) func() ([]byte, error) { return c.s.reader.roundTrip(req) }

func (c conn) Wait(changed <-chan struct{}, giveUp <-chan time.Time) error {
	return c.s.reader.await(changed, giveUp)
}

func (c conn) Queued(i int) *step.Request {
	if i >= c.s.pending.size {
		return nil
	}
	return &c.s.pending.at(i).Request
}

func (c conn) HasUpstream() bool { return c.s.up.conn != nil }
func (c conn) GiveUp()           { c.s.giveUp() }

func (c conn) Post(request []byte, chunk *frame.Chunk, correlationID int32) {
	c.s.up.queue(nil, correlationID, request)
	if chunk != nil {
		chunk.Retain()
		c.s.up.held = append(c.s.up.held, chunk)
	}
}

func (c conn) Upstream() net.Conn { return c.s.up.conn }

func (c conn) HasNoTimeFor(wait time.Duration) bool {
	d := c.s.drain.Load()
	return d != nil && !d.hasTimeFor(int64(wait), c.s.cfg.Clock.Now())
}

func (c conn) FlushSoon() {
	if !c.s.up.isFlushDue.Swap(true) {
		go c.s.up.flushSoon()
	}
}

func (c conn) Respond(p *step.Request, response []byte) {
	s := c.s
	s.out.mu.Lock()
	s.mu.Lock()
	s.responseCount++
	s.watch.Answer(s.cfg.Clock, p)
	p.Response, p.IsAnswered = response, true
	if p.Acks0 { // it has no response, so it need not wait for older requests
		s.pending.moveToFront(func(other *pending) bool { return &other.Request == p })
	}
	s.out.bufferReady()
	inputDone := s.inputDone
	s.mu.Unlock()
	s.out.mu.Unlock()
	if inputDone {
		s.finishIfDone()
	}
}
