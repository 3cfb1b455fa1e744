package frame

import (
	"encoding/binary"
	"net"
	"syscall"
	"unsafe"
)

// SetLength writes a frame's length into its prefix.
func SetLength(frame []byte) {
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-LengthPrefix))
}

// Append appends b to segments. If b directly follows the last segment in memory, the two are
// joined. So many small frames make one write.
func Append(segments [][]byte, b []byte) [][]byte {
	if n := len(segments); n > 0 {
		last := segments[n-1]
		if end := len(last); cap(last)-end >= len(b) && unsafe.SliceData(last[end:end+1]) == unsafe.SliceData(b) {
			segments[n-1] = last[:end+len(b)]
			return segments
		}
	}
	return append(segments, b)
}

// quickBytes is the size up to which a read or a write counts as short. Copying that much takes under a millisecond.
const quickBytes = 2 << 20

// Writer writes frames without allocating. The zero value is ready for use.
type Writer struct {
	buffers net.Buffers

	tcp     *net.TCPConn // the connection that raw belongs to
	raw     syscall.RawConn
	writeFD func(fd uintptr) bool // writes as much of rest as the kernel takes at once
	rest    []byte
}

// Write writes all segments, if possible with one system call, and clears them. It returns how many
// bytes the kernel has taken.
func (w *Writer) Write(conn net.Conn, segments [][]byte) (taken int64, err error) {
	defer clear(segments)
	switch len(segments) {
	case 0:
		return 0, nil
	case 1:
		b := segments[0]
		n := w.try(conn, b)
		if n == len(b) {
			return int64(n), nil
		}
		more, err := conn.Write(b[n:])
		return int64(n + more), err
	}
	w.buffers = segments
	taken, err = w.buffers.WriteTo(conn)
	w.buffers = nil
	return taken, err
}

// try makes a short write without waiting, and returns how many bytes it wrote. Errors are left to
// the write of the rest.
func (w *Writer) try(conn net.Conn, b []byte) int {
	tcp, ok := conn.(*net.TCPConn)
	if !ok || len(b) > quickBytes {
		return 0
	}
	if w.tcp != tcp {
		raw, err := tcp.SyscallConn()
		if err != nil {
			return 0
		}
		w.tcp, w.raw = tcp, raw
		w.writeFD = func(fd uintptr) bool {
			n, _ := write(int(fd), w.rest)
			w.rest = w.rest[max(n, 0):]
			return true
		}
	}
	w.rest = b
	_ = w.raw.Write(w.writeFD)
	n := len(b) - len(w.rest)
	w.rest = nil
	return n
}
