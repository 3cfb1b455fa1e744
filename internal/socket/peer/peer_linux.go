package peer

import (
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Received returns how many of the bytes written to a connection the other side has
// acknowledged so far. Bytes that it has refused with a reset stay unacknowledged. With TLS the
// result may be higher than what has arrived.
func Received(conn net.Conn, written int64) int64 {
	if s, ok := conn.(simulated); ok {
		return written - int64(s.Unacknowledged())
	}
	received := written
	_ = control(inner(conn), func(fd int) error {
		received -= payload(conn, queued(fd))
		return nil
	})
	return received
}

// Sending reports whether written bytes, or the end of the stream, have not left this machine yet.
func Sending(conn net.Conn) bool {
	unsent := 0
	_ = control(inner(conn), func(fd int) (err error) {
		unsent, err = unix.IoctlGetInt(fd, unix.SIOCOUTQNSD)
		return err
	})
	return unsent > 0
}

// queued returns how many written bytes are not acknowledged yet, 0 if that is unknown. The call
// comes often and never waits. So it doesn't tell Go's scheduler, which would wake a thread.
func queued(fd int) int {
	var n int32
	_, _, _ = unix.RawSyscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCOUTQ, uintptr(unsafe.Pointer(&n)))
	return int(n)
}

// payload converts the bytes that wait in the kernel into bytes that the caller has written. With
// TLS it is a low estimate: up to three quarters of a short response are overhead.
func payload(conn net.Conn, waiting int) int64 {
	if inner(conn) != conn {
		return int64(waiting / 4)
	}
	return int64(waiting)
}

// Last returns the final number of written bytes that the other side has received. Call it when the other
// side has closed or half-closed the connection. After a half-close, it may still read. Nothing may be
// written after the call.
//
// The other machine acknowledges the data that it has received, even if the application
// doesn't read it. If the exact number is unknown, as with TLS or after a reset, the
// result is never less than what has arrived.
//
// Nobody outside the client can know more than that. With TLS, the estimate is coarse: the first of several responses on
// their way count as received.
func Last(conn net.Conn, written int64) int64 {
	if s, ok := conn.(simulated); ok {
		return written - int64(s.Unacknowledged())
	}
	received := written
	for since := time.Now(); time.Since(since) < lastTimeout; time.Sleep(time.Millisecond) {
		settled := true
		_ = control(inner(conn), func(fd int) error {
			info, unknown := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
			left, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ) // read after the state, so it is final if the state is
			switch {
			case err != nil || unknown != nil:
			case info.State != tcpClose:
				settled = left == 0
			case !endedInOrder(fd):
			case inner(conn) != conn:
				received = written - payload(conn, left)
			default:
				received = min(written, int64(info.Bytes_acked))
			}
			return nil
		})
		if settled {
			break
		}
	}
	return received
}

// lastTimeout is how long Last waits until the other side has accepted or refused the data
// on its way. After that time, the data counts as received.
const lastTimeout = 5 * time.Second

const tcpClose = 7 // the state TCP_CLOSE

// endedInOrder reports whether the other side closed the connection normally, even if it
// has refused data since. The socket's error doesn't tell, since it is cleared once
// somebody has read it. But TCP_INQ counts a normal end as one unread byte, and SIOCINQ
// doesn't.
func endedInOrder(fd int) bool {
	unread, err := unix.IoctlGetInt(fd, unix.SIOCINQ)
	if err != nil || unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_INQ, 1) != nil {
		return false
	}
	var control [64]byte
	_, n, _, _, err := unix.Recvmsg(fd, make([]byte, 1), control[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
	if err != nil {
		return false
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	return err == nil && len(messages) == 1 && int(binary.NativeEndian.Uint32(messages[0].Data)) > unread
}

var errNoTCP = errors.New("not a TCP connection")

// control calls do with the file descriptor of a TCP connection.
func control(conn net.Conn, do func(fd int) error) error {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return errNoTCP
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	if failed := raw.Control(func(fd uintptr) { err = do(int(fd)) }); failed != nil {
		return failed
	}
	return err
}

// Watch notices when the other side closes a connection, even if there is unread data
// and the goroutine that reads it is busy.
type Watch struct {
	epoll int
	wake  int // an eventfd that ends the wait
	done  chan struct{}

	looking sync.Mutex
	events  [64]unix.EpollEvent

	running sync.Once

	mu       sync.Mutex
	next     int32
	isClosed bool // Close was called: nothing is added any more
	close    map[int32]func()
	// simulated holds the watched connections that the kernel doesn't know. Look asks
	// them.
	simulated map[int32]simulated
}

// NewWatch returns a watch; Close ends it.
func NewWatch() (*Watch, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	wake, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		unix.Close(epoll)
		return nil, err
	}
	return &Watch{epoll: epoll, wake: wake, done: make(chan struct{}), close: make(map[int32]func()), simulated: make(map[int32]simulated)}, nil
}

// Add calls closed once, as soon as the other side closes conn. The returned function
// cancels that. Only TCP connections are watched; for others, the reader notices the
// end.
func (w *Watch) Add(conn net.Conn, closed func()) (forget func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isClosed {
		return func() {}
	}
	w.next++
	id := w.next
	w.close[id] = closed
	forget = func() { w.take(id) }
	if s, ok := conn.(simulated); ok {
		w.simulated[id] = s
		return forget
	}
	w.running.Do(func() { go w.run() })
	err := control(inner(conn), func(fd int) error {
		// Removed by the kernel when conn is closed.
		return unix.EpollCtl(w.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLRDHUP | unix.EPOLLONESHOT, Fd: id})
	})
	if err != nil {
		delete(w.close, id)
	}
	return forget
}

func (w *Watch) take(id int32) func() {
	w.mu.Lock()
	defer w.mu.Unlock()
	closed := w.close[id]
	delete(w.close, id)
	delete(w.simulated, id)
	return closed
}

// run waits for events but leaves them to Look. So Look never returns while an event
// that has arrived is still being handled elsewhere.
func (w *Watch) run() {
	defer close(w.done)
	for {
		ready := []unix.PollFd{{Fd: int32(w.epoll), Events: unix.POLLIN}, {Fd: int32(w.wake), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, -1); err != nil && err != syscall.EINTR || ready[1].Revents != 0 {
			return
		}
		w.Look()
	}
}

// Look calls the closed functions of all connections whose end has arrived by now, and
// returns after them.
func (w *Watch) Look() {
	w.looking.Lock()
	defer w.looking.Unlock()
	for _, id := range w.closedInSimulation() {
		if closed := w.take(id); closed != nil {
			closed()
		}
	}
	for {
		n, err := unix.EpollWait(w.epoll, w.events[:], 0)
		if err == syscall.EINTR {
			continue
		}
		for i := range max(n, 0) {
			if closed := w.take(w.events[i].Fd); closed != nil {
				closed()
			}
		}
		if n < len(w.events) {
			return
		}
	}
}

func (w *Watch) closedInSimulation() (ids []int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, s := range w.simulated {
		if s.PeerClosed() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Close ends the watch. Further calls do nothing.
func (w *Watch) Close() {
	w.mu.Lock()
	wasClosed := w.isClosed
	w.isClosed = true
	w.mu.Unlock()
	if wasClosed {
		return
	}
	w.running.Do(func() { close(w.done) })
	_, _ = unix.Write(w.wake, []byte{1, 0, 0, 0, 0, 0, 0, 0})
	<-w.done
	unix.Close(w.epoll)
	unix.Close(w.wake)
}
