package writer

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// Unattended returns a set that has no client, for the batches that an earlier process has left. known has their topics.
// The caller must call Close.
func Unattended(ctx context.Context, cfg *Config, known *topics.Table) *Set {
	s := new(Set)
	client := &step.Client{Common: cfg.Common, Topics: known, Addr: new(net.TCPAddr), Endpoint: endpoint.New(cfg.Kafka, -1, "")}
	var giveUp context.CancelFunc
	client.Ctx, giveUp = context.WithCancel(ctx)
	client.SetName("oncegate")
	s.Init(cfg, client, &noConn{giveUp: giveUp}, nil)
	s.start()
	s.background(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for s.ctx.Err() == nil {
			select {
			case <-ticker.C:
				s.Watch(cfg.Clock.Now())
			case <-s.ctx.Done():
			}
		}
	})
	return s
}

var errTooOld = errors.New("it is older than UPSTREAM_GIVE_UP")

// Finish writes some inherited parts, and waits until they are done. It gives up at GiveUp after they were first sent. Any
// goroutine may call it. It is for a set from Unattended.
func (s *Set) Finish(to Target, parts []*Part, sentAt time.Time) (failure error) {
	left := time.Until(sentAt.Add(s.cfg.GiveUp))
	if left <= 0 {
		return errTooOld
	}
	// It is in no map, since several clients may have written to the partition.
	w := newWriter(s.cfg, to)
	done, count := make(chan struct{}), len(parts)
	s.change(func() {
		s.awaitMetadata(w)
		for _, p := range parts {
			tell := p.Done
			p.Done = func(p *Part) {
				tell(p)
				failure = cmp.Or(failure, kafkaerr.FromCode(p.Response.ErrorCode))
				if count--; count == 0 {
					close(done)
				}
			}
			s.Add(w, p)
		}
	})
	select {
	case <-done:
		return failure
	case <-time.After(left):
	case <-s.ctx.Done():
	}
	s.change(func() { s.fail(w, lost) })
	<-done
	return failure
}

// noConn is the Conn of a set that has no client.
type noConn struct {
	sync.Mutex
	giveUp func()
}

func (c *noConn) GiveUp()                                    { c.giveUp() }
func (*noConn) HasUpstream() bool                            { return false }
func (*noConn) Post([]byte, *frame.Chunk, int32)             {}
func (*noConn) Upstream() net.Conn                           { return nil }
func (*noConn) HasNoTimeFor(time.Duration) bool              { return false }
func (*noConn) FlushSoon()                                   {}
func (*noConn) FlushResponses()                              {}
func (*noConn) Cutoff() step.Cutoff                          { return step.Cutoff{} }
func (*noConn) HasPassed(step.Cutoff) bool                   { return true }
func (*noConn) ReadingEnded() <-chan struct{}                { return nil }
func (*noConn) Wake()                                        {}
func (*noConn) Queued(int) *step.Request                     { return nil }
func (*noConn) Wait(<-chan struct{}, <-chan time.Time) error { return errors.ErrUnsupported }
