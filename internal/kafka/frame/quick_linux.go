//go:build !race

package frame

import (
	"syscall"
	"unsafe"
)

// An ordinary system call wakes the runtime's monitor thread, in case the call takes long. At low
// load that was a fifth of all the work. Sockets don't block here, so short reads and writes use
// raw system calls. The race detector needs the ordinary calls to see in which order things happen.

func read(fd int, b []byte) (int, error) {
	if len(b) > quickBytes {
		return syscall.Read(fd, b)
	}
	return quick(syscall.SYS_READ, fd, b)
}

func write(fd int, b []byte) (int, error) { return quick(syscall.SYS_WRITE, fd, b) }

func quick(call uintptr, fd int, b []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
