package tap

import (
	"math"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Vanish makes the kernel drop all packets for a TCP connection, as if this side's machine were gone. It needs no root.
func Vanish(tb testing.TB, conn net.Conn) {
	tb.Helper()
	keepBytes(tb, conn, 0)
}

// Reappear undoes Vanish.
func Reappear(tb testing.TB, conn net.Conn) {
	tb.Helper()
	keepBytes(tb, conn, math.MaxUint32)
}

// keepBytes gives a socket a filter that keeps so many bytes of each packet.
func keepBytes(tb testing.TB, conn net.Conn, n uint32) {
	tb.Helper()
	filter := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: n}}
	socket, err := conn.(*net.TCPConn).SyscallConn()
	if err == nil {
		socket.Control(func(fd uintptr) {
			err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &filter)
		})
	}
	if err != nil {
		tb.Error(err)
	}
}
