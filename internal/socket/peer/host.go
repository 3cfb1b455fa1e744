package peer

import "net"

// Loopback is the host of all clients on this machine.
const Loopback = "loopback"

// HostOf returns the address of a client, without its port. All loopback addresses
// are one host.
func HostOf(client net.Conn) string {
	host, _, _ := net.SplitHostPort(client.RemoteAddr().String())
	if ip := net.ParseIP(host); ip != nil && ip.IsLoopback() {
		return Loopback
	}
	return host
}

// IsDirect reports whether a connection runs between two loopback addresses of the kernel, so that no network can delay it.
// A service mesh connects from a loopback address, but not to one.
func IsDirect(client net.Conn) bool {
	tcp, ok := inner(client).(*net.TCPConn)
	return ok && HostOf(tcp) == Loopback && tcp.LocalAddr().(*net.TCPAddr).IP.IsLoopback()
}
