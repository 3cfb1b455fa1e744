package tap

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Vanish makes the kernel drop all packets for a TCP connection, as if this side's machine were gone. It needs no root.
func Vanish(tb testing.TB, conn net.Conn) {
	tb.Helper()
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	socket, err := conn.(*net.TCPConn).SyscallConn()
	if err == nil {
		socket.Control(func(fd uintptr) {
			err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
		})
	}
	if err != nil {
		tb.Error(err)
	}
}
