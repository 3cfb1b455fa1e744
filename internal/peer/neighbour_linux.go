package peer

import (
	"encoding/binary"
	"net"

	"golang.org/x/sys/unix"
)

// diagSocket names a socket: struct inet_diag_sockid of sock_diag(7).
type diagSocket struct {
	Port, OtherPort       [2]byte
	Address, OtherAddress [16]byte
	Interface             uint32
	Cookie                [2]uint32
}

// diagRequest is a netlink message with a struct inet_diag_req_v2.
type diagRequest struct {
	Header                 unix.NlMsghdr
	Family, Protocol, _, _ uint8
	States                 uint32
	Socket                 diagSocket
}

// diagAnswer is a netlink message with the beginning of a struct inet_diag_msg.
type diagAnswer struct {
	Header          unix.NlMsghdr
	_, State, _, _  uint8
	Socket          diagSocket
	_, ReceiveQueue uint32
}

// Neighbour asks the kernel about the other end of a connection. ok is false unless that end is on
// this machine, in the same network namespace.
func Neighbour(conn net.Conn) (end End, ok bool) {
	tcp, ok := inner(conn).(*net.TCPConn)
	if !ok {
		return end, false
	}
	told, ok := askAbout(tcp.RemoteAddr().(*net.TCPAddr), tcp.LocalAddr().(*net.TCPAddr))
	switch {
	case !ok || told.State == unix.BPF_TCP_LISTEN: // the kernel falls back on a listener with that port
		return end, false
	case told.State == unix.BPF_TCP_ESTABLISHED:
		return End{Unread: int(told.ReceiveQueue)}, true
	case told.State == unix.BPF_TCP_CLOSE_WAIT: // the end of the stream counts as a byte until it is read
		return End{Unread: max(0, int(told.ReceiveQueue)-1)}, true
	}
	return End{Closed: true}, true
}

// askAbout looks up the socket at one address that is connected to another.
func askAbout(at, to *net.TCPAddr) (told diagAnswer, ok bool) {
	const all = ^uint32(0)
	q := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: all, Socket: diagSocket{Cookie: [2]uint32{all, all}}}
	q.Header = unix.NlMsghdr{Len: uint32(binary.Size(q)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	address, other := at.IP, to.IP
	if address.To4() != nil {
		q.Family, address, other = unix.AF_INET, address.To4(), other.To4()
	}
	copy(q.Socket.Address[:], address)
	copy(q.Socket.OtherAddress[:], other)
	binary.BigEndian.PutUint16(q.Socket.Port[:], uint16(at.Port))
	binary.BigEndian.PutUint16(q.Socket.OtherPort[:], uint16(to.Port))
	request, _ := binary.Append(nil, binary.NativeEndian, &q)

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return told, false
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, request); err != nil { // the kernel answers within this call
		return told, false
	}
	var answer [256]byte
	n, err := unix.Read(fd, answer[:])
	if err != nil {
		return told, false
	}
	_, err = binary.Decode(answer[:n], binary.NativeEndian, &told)
	return told, err == nil && told.Header.Type == unix.SOCK_DIAG_BY_FAMILY
}
