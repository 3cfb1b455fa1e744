package proxy

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncegate/oncegate/internal/peer"
)

func TestReceiveBufferGrowsOnlyWhileFast(t *testing.T) {
	t.Parallel()
	l, err := peer.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	isFixed := func() bool {
		locks := 0
		raw, err := conn.(*net.TCPConn).SyscallConn()
		if err == nil {
			raw.Control(func(fd uintptr) { locks, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BUF_LOCK) })
		}
		if err != nil {
			t.Skip("this kernel can't let a buffer grow again:", err)
		}
		return locks != 0
	}
	s := &requests{session: &session{client: conn, proxy: &Proxy{started: time.Now()}}}
	readIn := func(d time.Duration) {
		s.noteRead(1)
		s.intake.since -= int64(d)
		s.noteRead(fastBytes)
	}
	peer.Narrow(conn)
	readIn(time.Second)
	expect(t, "fixed while slow", isFixed(), true)
	readIn(-time.Hour) // in no time, however slow this machine is
	at := s.intake.fastAt.Load()
	s.watchIntake(at + int64(fastWithin))
	expect(t, "fixed while fast", isFixed(), false)
	s.watchIntake(at + int64(time.Second))
	expect(t, "fixed after a pause", isFixed(), true)
}
