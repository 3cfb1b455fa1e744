package proxy

import (
	"math"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncegate/oncegate/proxy/internal/intake"
)

// The limit that a session's pace has chosen holds for its upstream connection, and for the next one. After
// a shutdown has lifted it, a slower pace does not bring it back.
func TestLimitOfUnsentBytes(t *testing.T) {
	t.Parallel()
	r := newRig(t, patient)
	c := r.dial(t)
	c.produce(produceRequest(9, 1, plain(0, "a", 7)))
	s := r.theSession(t)
	limit := func() (bytes int) {
		raw, err := s.Upstream().(*net.TCPConn).SyscallConn()
		if err == nil {
			raw.Control(func(fd uintptr) { bytes, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT) })
		}
		if err != nil {
			t.Fatal(err)
		}
		return bytes
	}
	expect(t, "at first", limit(), intake.SlowUnsent)
	s.Pace().LimitUnsent(1 << 20)
	expect(t, "at a higher pace", limit(), 1<<20)

	old := s.EndsIn(0)
	s.AwaitRenewal()
	expect(t, "the connection is replaced", s.Upstream() != old, true)
	expect(t, "on the next connection", limit(), 1<<20)

	release := make(chan struct{})
	defer close(release)
	held := r.holdProduce(release) // so that the connection stays open
	c.send(produceRequest(9, 1, plain(0, "b", 7)))
	<-held
	s.Stop(time.Time{})
	s.Pace().LimitUnsent(intake.SlowUnsent)
	expect(t, "in a shutdown", limit(), math.MaxInt32)
}
