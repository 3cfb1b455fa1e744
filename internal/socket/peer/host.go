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
