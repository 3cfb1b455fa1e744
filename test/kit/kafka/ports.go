package kafka

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
)

// The ports are below the range that kernels use for outgoing connections, so that no
// connection takes the port of a broker that is down. Several test binaries run at the
// same time; each reserves blocks of ports. A process owns a block while it listens on
// the block's first port.
const (
	lowestPort = 20000
	blockSize  = 50
	blocks     = 240
)

var ports struct {
	sync.Mutex
	next, end int
	owned     []net.Listener // held until the process ends
	returned  map[int][]int  // by the length of a row: its first port; the oldest comes first
}

// Ports returns the first of n consecutive free ports, like FreePorts. They belong to the test
// until it has ended. After that, other tests of this process may get them.
func Ports(tb testing.TB, n int) int {
	tb.Helper()
	first, ok := reusePorts(n)
	if !ok {
		var err error
		if first, err = FreePorts(n); err != nil {
			tb.Fatal(err)
		}
	}
	tb.Cleanup(func() {
		ports.Lock()
		defer ports.Unlock()
		if ports.returned == nil {
			ports.returned = make(map[int][]int)
		}
		ports.returned[n] = append(ports.returned[n], first)
	})
	return first
}

// resting is how many returned rows of one length stay unused. So a late connection of a test
// that has just ended reaches no other test.
const resting = 32

// reusePorts takes the oldest returned row of n ports that is free.
func reusePorts(n int) (first int, ok bool) {
	ports.Lock()
	defer ports.Unlock()
	for len(ports.returned[n]) > resting {
		first = ports.returned[n][0]
		ports.returned[n] = slices.Delete(ports.returned[n], 0, 1)
		if areFree(first, n) {
			return first, true
		}
	}
	return 0, false
}

// FreePorts finds n consecutive TCP ports, at most 49, that are free on 127.0.0.1 and on
// FaultyHost. It returns the first one. No other test gets these ports as long as this
// process runs.
func FreePorts(n int) (first int, err error) {
	ports.Lock()
	defer ports.Unlock()
	for free := 0; ; {
		if ports.next == ports.end {
			free = 0
			if err := ownBlock(); err != nil {
				return 0, err
			}
		}
		if areFree(ports.next, 1) {
			free++
		} else {
			free = 0
		}
		ports.next++
		if free == n {
			return ports.next - n, nil
		}
	}
}

func ownBlock() error {
	for _, block := range rand.Perm(blocks) {
		first := lowestPort + block*blockSize
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", first))
		if err != nil {
			continue
		}
		ports.owned = append(ports.owned, l)
		ports.next, ports.end = first+1, first+blockSize
		return nil
	}
	return fmt.Errorf("no free block of TCP ports from %d to %d", lowestPort, lowestPort+blocks*blockSize-1)
}

func areFree(first, n int) bool {
	for port := first; port < first+n; port++ {
		if !isFree("127.0.0.1", port) || !isFree(FaultyHost, port) {
			return false
		}
	}
	return true
}

// isFree binds a socket, and does not listen on it. A child process that another test starts meanwhile holds a
// copy of the socket for a moment. If that were a listener, it would keep the port from its owner.
func isFree(host string, port int) bool {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	defer syscall.Close(fd)
	syscall.CloseOnExec(fd)
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return false
	}
	err = syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: netip.MustParseAddr(host).As4()})
	return err == nil || errors.Is(err, syscall.EADDRNOTAVAIL) // macOS has no FaultyHost by default
}
