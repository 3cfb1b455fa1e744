package defaults

import (
	"fmt"
	"net"
	"sync"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// attempts counts the attempts to connect to some ports on loopback. No program sees those that are refused, so it
// counts SYN packets. That needs Linux and root.
type attempts struct {
	sockets []net.PacketConn

	mu     sync.Mutex
	byPort map[int]int
}

// countAttempts counts until stop is called, or the test ends.
func countAttempts(t *testing.T, ports []int) *attempts {
	t.Helper()
	a := &attempts{byPort: make(map[int]int)}
	t.Cleanup(a.stop)
	for _, host := range []string{"127.0.0.1", kafka.FaultyHost} {
		socket, err := listenForSYN(host, ports)
		must(t, err)
		a.sockets = append(a.sockets, socket)
		go a.count(socket)
	}
	return a
}

// cannotCount returns the reason why attempts can't be counted here, or nil.
func cannotCount() error {
	socket, err := listenForSYN("127.0.0.1", nil)
	if err != nil {
		return fmt.Errorf("counting attempts to connect needs Linux and root: %w", err)
	}
	return socket.Close()
}

// listenForSYN returns a socket that gets the headers of each SYN packet to these ports.
func listenForSYN(host string, ports []int) (net.PacketConn, error) {
	const portAt, flagsAt, syn, ack, headers = 2, 13, 0x02, 0x10, 120
	program := []bpf.Instruction{
		bpf.LoadMemShift{}, // the length of the IP header
		bpf.LoadIndirect{Off: flagsAt, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: syn | ack},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: syn, SkipTrue: 1},
		bpf.RetConstant{},
		bpf.LoadIndirect{Off: portAt, Size: 2},
	}
	for _, port := range ports {
		program = append(program, bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(port), SkipFalse: 1}, bpf.RetConstant{Val: headers})
	}
	filter, err := bpf.Assemble(append(program, bpf.RetConstant{}))
	if err != nil {
		return nil, err
	}
	socket, err := net.ListenPacket("ip4:tcp", host)
	if err != nil {
		return nil, err
	}
	if err := ipv4.NewPacketConn(socket).SetBPF(filter); err != nil {
		socket.Close()
		return nil, err
	}
	return socket, nil
}

func (a *attempts) count(socket net.PacketConn) {
	header := make([]byte, 1<<8) // of TCP; ReadFrom removes that of IP
	for {
		if _, _, err := socket.ReadFrom(header); err != nil {
			return
		}
		a.mu.Lock()
		a.byPort[int(header[2])<<8|int(header[3])]++
		a.mu.Unlock()
	}
}

func (a *attempts) stop() {
	for _, socket := range a.sockets {
		socket.Close()
	}
}

// at returns the number of attempts at these ports.
func (a *attempts) at(ports []int) (sum int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, port := range ports {
		sum += a.byPort[port]
	}
	return sum
}
