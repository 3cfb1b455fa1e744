package peer

import (
	"encoding/binary"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Destination returns the address that the other side has connected to, before the kernel
// redirected the connection.
func Destination(conn net.Conn) (to netip.AddrPort, err error) {
	// The option has the same number for IPv4 and IPv6. Package unix has no call for it, so these
	// are calls whose results have room for a socket address.
	err = control(inner(conn), func(fd int) error {
		if conn.LocalAddr().(*net.TCPAddr).IP.To4() != nil {
			r, err := unix.GetsockoptIPv6Mreq(fd, unix.SOL_IP, unix.SO_ORIGINAL_DST)
			if err == nil {
				to = netip.AddrPortFrom(netip.AddrFrom4([4]byte(r.Multiaddr[4:])), binary.BigEndian.Uint16(r.Multiaddr[2:]))
			}
			return err
		}
		r, err := unix.GetsockoptIPv6MTUInfo(fd, unix.SOL_IPV6, unix.SO_ORIGINAL_DST)
		if err == nil {
			port := binary.NativeEndian.AppendUint16(nil, r.Addr.Port)
			to = netip.AddrPortFrom(netip.AddrFrom16(r.Addr.Addr), binary.BigEndian.Uint16(port))
		}
		return err
	})
	return to, err
}
