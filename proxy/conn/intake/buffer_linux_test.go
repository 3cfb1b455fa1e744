package intake

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/step/clock"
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
	mustBeFixed := func(when string, want bool) {
		t.Helper()
		locks := 0
		raw, err := conn.(*net.TCPConn).SyscallConn()
		if err == nil {
			raw.Control(func(fd uintptr) { locks, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BUF_LOCK) })
		}
		if err != nil {
			t.Skip("this kernel can't let a buffer grow again:", err)
		}
		if fixed := locks != 0; fixed != want {
			t.Errorf("fixed %s: got %v, want %v", when, fixed, want)
		}
	}
	var pace Pace
	c := clock.New()
	readIn := func(d time.Duration) {
		pace.Note(conn, 1, c)
		pace.since -= int64(d)
		pace.Note(conn, fastBytes, c)
	}
	peer.Narrow(conn)
	readIn(time.Second)
	mustBeFixed("while slow", true)
	readIn(-time.Hour) // in no time, however slow this machine is
	at := pace.fastAt.Load()
	pace.Watch(conn, at+int64(fastWithin))
	mustBeFixed("while fast", false)
	pace.Watch(conn, at+int64(time.Second))
	mustBeFixed("after a pause", true)
}
