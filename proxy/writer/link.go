package writer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/step"
)

// link is a connection to a broker. It is the client's upstream connection, called home, or one of the set's own. Those
// use the client's id, so quotas and throttle times stay the client's.
type link struct {
	set          *Set
	node         int32 // −1 if the client is connected to a bootstrap address
	isHome       bool
	isOpen       bool
	isOver       bool // it takes no more requests
	isUnanswered bool // see checkOutOfReach

	// flights has the requests without a response, oldest first. A broker answers in that order.
	flights  []*flight
	next     *flight          // the Produce request that is being built
	inNext   map[address]bool // its partitions; see hasPartition
	jobs     []*Job           // those of its next round
	response wire.ProduceResponse
	queue    linkQueue
	// missedAt is when a search has missed a mark here, and its pause has begun; see searchPause.
	missedAt int64
	marked   net.Conn // the last socket that has carried a mark; a renewed login replaces that of home

	// The other fields are for a set's own connections.
	addr     string
	conn     net.Conn // nil until it is open
	unsent   unsent
	wake     chan struct{}
	cancel   context.CancelFunc
	versions atomic.Pointer[versions.Offered]
	// confirmed has the handles of the topics that the broker was asked about. The value is true once it has them.
	confirmed map[uint32]bool
	renewAt   time.Time // when its login is about to end; zero for never
	usedAt    int64
}

// unsent holds requests until they are written.
type unsent struct {
	requests [][]byte
	chunks   []*frame.Chunk
}

func (u unsent) release() {
	for _, chunk := range u.chunks {
		chunk.Release()
	}
}

// connect returns a link to a broker. The link may still be connecting. It prefers the client's own connection, which needs
// no new login.
func (s *Set) connect(node int32, addr string) *link {
	if s.home != nil && s.home.node == node && !s.home.isOver {
		return s.home
	}
	for _, l := range s.links {
		if l.node == node && l.addr == addr && !l.isOver {
			return l
		}
	}
	l := &link{set: s, node: node, addr: addr, wake: make(chan struct{}, 1), confirmed: make(map[uint32]bool), usedAt: s.cfg.Clock.Now()}
	s.links = append(s.links, l)
	var ctx context.Context
	ctx, l.cancel = context.WithCancel(s.ctx)
	l.ask(kmsg.NewPtrApiVersionsRequest(), l.noteVersions)
	s.background(func() {
		err := l.run(ctx)
		l.cancel()
		s.client.Log().Debug("a connection to a leader has ended", zap.Int32("leader", node), zap.Error(err))
		s.change(l.end)
	})
	return l
}

func (l *link) post(f *flight, request []byte) {
	l.flights = append(l.flights, f)
	if l.isHome {
		l.set.conn.Post(request, f.chunk, f.correlationID)
		l.set.posted = true
		return
	}
	l.unsent.requests = append(l.unsent.requests, request)
	if f.chunk != nil {
		f.chunk.Retain()
		l.unsent.chunks = append(l.unsent.chunks, f.chunk)
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// ask posts a request other than Produce. reply gets the response, or nil if there is none. The lock is held for it.
func (l *link) ask(req kmsg.Request, reply func(kmsg.Response)) {
	if l.isOver {
		reply(nil)
		return
	}
	req, _ = l.likelyOffered().Fit(req) // a guess refuses nothing
	id := wire.OwnCorrelationID()
	request := wire.AppendRequest(make([]byte, frame.LengthPrefix), id, l.set.client.Name(), req)
	frame.SetLength(request)
	l.post(&flight{correlationID: id, reply: func(response []byte) {
		resp, err := wire.DecodeResponse(req.Key(), req.GetVersion(), bytes.Clone(response))
		if err != nil {
			resp = nil
		}
		reply(resp)
	}}, request)
}

// answered handles the response to the oldest request. The lock is held.
func (l *link) answered(response []byte) error {
	id, _ := wire.ResponseCorrelationID(response)
	if len(l.flights) == 0 || l.flights[0].correlationID != id {
		return &step.ProtocolError{Fault: fmt.Sprintf("the broker answered correlation id %d, which is not the next one", id)}
	}
	f := l.flights[0]
	if f.reply == nil {
		if err := l.set.produced(l, f, response); err != nil {
			return err
		}
	}
	l.flights = slices.Delete(l.flights, 0, 1)
	if f.reply != nil {
		f.reply(response)
	} else {
		l.set.lingerOn(l, f.batches[0].writer.core.RoundTrip())
	}
	f.release()
	return nil
}

// socket returns the link's connection, or nil. The lock is held.
func (l *link) socket() net.Conn {
	if l.isHome {
		return l.set.conn.Upstream()
	}
	return l.conn
}

// checkOutOfReach reports whether the link has not connected, or its broker's machine has stopped acknowledging data. It records
// the result, since the kernel can't be asked once the link is over. The lock is held.
func (l *link) checkOutOfReach() bool {
	if !l.isOpen {
		return true
	}
	if !l.isOver {
		l.isUnanswered = peer.IsUnanswered(l.socket())
	}
	return l.isUnanswered
}

// cut closes the connection. end follows.
func (l *link) cut() {
	l.isOver = true
	if l.isHome {
		if up := l.set.conn.Upstream(); up != nil {
			peer.Cut(up)
		}
	} else {
		l.cancel()
	}
}

// end records that the connection has ended. Its batches go again, with the same stamps, since any of them may be stored.
// The lock is held.
func (l *link) end() {
	s, unanswered := l.set, l.flights
	l.unsent.release()
	l.isOver, l.flights, l.unsent = true, nil, unsent{}
	s.links = slices.DeleteFunc(s.links, func(other *link) bool { return other == l })
	if s.home == l {
		s.home = nil
	}
	now, wasRetried := s.cfg.Clock.Now(), false
	for _, f := range unanswered {
		for i := range f.batches {
			if out := &f.batches[i]; !out.answered {
				if out.hasMark {
					s.cfg.markLostAt.Store(now)
				}
				s.respond(out, lost, true, now)
				wasRetried = wasRetried || out.writer.busyAt >= 0 && out.writer.core.Retries
			}
		}
		if f.reply != nil {
			f.reply(nil)
		}
		f.release()
	}
	if wasRetried {
		s.cfg.Stats.Reconnects.Add(1)
		s.client.Log().Info("the upstream connection broke; sending its unanswered requests again")
	}
	for _, w := range slices.Clone(s.busy) {
		if w.link == l && !l.isOpen {
			s.noteUnreachable(w, now)
		}
		s.setReady(w)
	}
}

// renewShare says that a link is replaced when 1/renewShare of its login's time is left (KIP-368).
const renewShare = 4

// run connects, and then carries requests and responses until the connection ends.
func (l *link) run(ctx context.Context) error {
	s := l.set
	questions := l.takeUnsent()
	defer questions.release()
	conn, ends, err := endpoint.New(s.cfg.Kafka, l.node, l.addr).DialAhead(ctx, bytes.Join(questions.requests, nil))
	if err != nil {
		return err
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	defer l.cancel()
	context.AfterFunc(ctx, func() { peer.Cut(conn) })
	if !s.client.SameCluster() { // the client has to connect again
		s.change(func() { s.mustGiveUp = true })
		return errOtherCluster
	}
	peer.LimitUnsent(conn)
	s.change(func() {
		l.isOpen, l.conn = true, conn
		if !ends.IsZero() {
			l.renewAt = ends.Add(-time.Until(ends) / renewShare)
		}
	})
	writing.Go(func() { l.write(ctx, conn) })
	return l.read(conn)
}

var errOtherCluster = errors.New("the broker belongs to another cluster")

func (l *link) takeUnsent() (all unsent) {
	l.set.conn.Lock()
	defer l.set.conn.Unlock()
	all, l.unsent = l.unsent, unsent{}
	return all
}

func (l *link) write(ctx context.Context, conn net.Conn) {
	var w frame.Writer
	for {
		select {
		case <-l.wake:
		case <-ctx.Done():
			return
		}
		next := l.takeUnsent()
		if _, err := w.Write(conn, next.requests); err != nil {
			l.cancel()
		}
		next.release()
	}
}

// maxResponse limits the size of a response, in bytes.
const maxResponse = 256 << 20

func (l *link) read(conn net.Conn) error {
	s := l.set
	in := frame.New(conn, maxResponse, 0, func() {})
	defer in.Drop()
	for {
		size, err := in.Head()
		if err != nil {
			return err
		}
		response, _, err := in.Whole(size)
		if err != nil {
			return err
		}
		s.change(func() { err = l.answered(response[frame.LengthPrefix:]) })
		if err != nil {
			return err
		}
	}
}
