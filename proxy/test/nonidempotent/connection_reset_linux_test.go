package nonidempotent_test

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/oncegate/oncegate/internal/socket/peer"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A client reads a success, and resets its connection before its machine has acknowledged the
// answer. Oncegate's read gets the error of the reset. So its next write fails just as after a
// normal close. The client has its success all the same: the next equal message must be stored.
func TestSuccessesBeforeAReset(t *testing.T) {
	t.Parallel()
	// The kernel holds an acknowledgement back for only 40 ms.
	Eventually(t, "a reset overtakes the acknowledgement", func() bool { return resetAfterASuccess(t) })
}

// resetAfterASuccess plays that story. It reports whether the success stayed unacknowledged.
func resetAfterASuccess(t *testing.T) (unacknowledged bool) {
	answers := make(chan struct{})
	defer close(answers)
	r, l := NewLyingRig(t, func(_, _ []byte) ([]byte, bool) { <-answers; return nil, false })
	c := r.Dial(t)
	c.ProducerID()
	s := r.TheSession(t)
	s.Unwatch() // so that the request goroutine is the first to notice the reset
	resetRead, writeFailed := make(chan struct{}), make(chan struct{})
	goOn := sync.OnceFunc(func() { close(writeFailed) })
	defer goOn()
	var calls atomic.Int32
	arrived := *s.Arrived
	*s.Arrived = func() int64 {
		if calls.Add(1) == 1 {
			close(resetRead)
			<-writeFailed
		}
		return arrived()
	}
	l.On()
	req := ProduceRequest(9, 1, Plain(0, "a", 7))
	id := c.Send(req)
	c.Send(ProduceRequest(9, 1, Plain(1, "b", 7)))
	Eventually(t, "both are in flight", func() bool { return r.InFlight() == 2 })
	delayAcknowledgements(t, c.Conn)
	answers <- struct{}{}
	Expect(t, "the success", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 0}})
	c.Conn.(*net.TCPConn).SetLinger(0)
	c.Conn.Close()
	<-resetRead
	written := s.Written.Load()
	unacknowledged = peer.Received(s.Socket, written) < written
	answers <- struct{}{}
	Eventually(t, "the write has failed", s.Client().MissesRecorded.Load)
	goOn()
	l.Off()
	Eventually(t, "the session has ended", func() bool { return r.Stats().Connections.Load() == 0 })
	Expect(t, "the next equal message", r.Dial(t).Produce(req), []Answer{{0, 0, 1}})
	return unacknowledged
}

func delayAcknowledgements(t *testing.T, conn net.Conn) {
	t.Helper()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err == nil {
		raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0) })
	}
	if err != nil {
		t.Fatal(err)
	}
}
