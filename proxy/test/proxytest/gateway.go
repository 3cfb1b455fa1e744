package proxytest

import (
	"net"

	"github.com/oncegate/oncegate/proxy"
)

// AsGateway makes all clients seem to come from one other machine.
func AsGateway(c *proxy.Config) {
	c.Network = func(addr string) (net.Listener, error) {
		l, err := net.Listen("tcp", addr)
		return elsewhere{l}, err
	}
}

type elsewhere struct{ net.Listener }

func (l elsewhere) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return foreign{c.(*net.TCPConn)}, nil
}

type foreign struct{ *net.TCPConn }

func (foreign) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1} }
