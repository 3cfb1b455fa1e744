package peer

import (
	"errors"
	"sync"

	"golang.org/x/sys/unix"
)

// Probe returns an error if the kernel does not tell what the other side of a connection has
// received. Then all written bytes count as received. It tries that once, over loopback, since a
// sandbox such as gVisor accepts the ioctl and always returns 0. If there is no loopback, Probe
// can't tell, and returns nil.
func Probe() error { return probed() }

var probed = sync.OnceValue(func() error { return probe(queued) })

// probe writes more than the other side takes. waiting must then report bytes.
func probe(waiting func(fd int) int) error {
	fd, done, err := unreadConnection()
	if err != nil {
		return nil
	}
	defer done()
	some := make([]byte, 16<<10)
	for i := 0; i < 1024 && err == nil; i++ {
		_, err = unix.SendmsgN(fd, some, nil, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
	}
	if err == unix.EAGAIN && waiting(fd) == 0 {
		return errors.New("no SIOCOUTQ")
	}
	if _, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err != nil {
		return errors.New("no TCP_INFO")
	}
	if unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_INQ, 1) != nil {
		return errors.New("no TCP_INQ")
	}
	return nil
}

// unreadConnection returns a connection over loopback that nobody reads.
func unreadConnection() (fd int, done func(), err error) {
	listener, err := smallSocket()
	if err != nil {
		return 0, nil, err
	}
	fd, err = smallSocket()
	if err != nil {
		unix.Close(listener)
		return 0, nil, err
	}
	done = func() {
		unix.Close(listener)
		unix.Close(fd)
	}
	var addr unix.Sockaddr
	err = errors.Join(unix.Bind(listener, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(listener, 1))
	if err == nil {
		addr, err = unix.Getsockname(listener)
	}
	if err == nil {
		err = unix.Connect(fd, addr)
	}
	if err != nil {
		done()
		return 0, nil, err
	}
	return fd, done, nil
}

// smallSocket returns a TCP socket whose buffers are soon full. Connecting takes a second at most.
func smallSocket() (int, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil { // without these options the probe only takes longer
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 4096)
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, 64<<10)
		_ = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &unix.Timeval{Sec: 1})
	}
	return fd, err
}
