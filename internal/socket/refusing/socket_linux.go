package refusing

import (
	"math"
	"syscall"
)

const isSupported = true

// stopListening leaves a socket bound. With SO_REUSEADDR, another program could take the port of a socket that does not
// listen. That option is cleared last: a connection that inherited its absence would block listenAgain.
func stopListening(fd int) error {
	if err := syscall.Shutdown(fd, syscall.SHUT_RD); err != nil {
		return err
	}
	syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 0) // the port refuses even if this fails
	return nil
}

// listenAgain needs SO_REUSEADDR, since the connections from before still use the port.
func listenAgain(fd int) error {
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return syscall.Listen(fd, math.MaxUint16) // the kernel lowers that backlog to its own limit
}
