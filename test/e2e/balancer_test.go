package e2e

import (
	"io"
	"net"
	"sync"
	"testing"
)

// balance listens on an address until the test ends. It passes connections to the targets in
// turn, like a Kubernetes Service.
func balance(t *testing.T, addr string, targets ...string) {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	var work sync.WaitGroup
	t.Cleanup(func() {
		l.Close()
		work.Wait()
	})
	work.Go(func() {
		for n := 0; ; n++ {
			client, err := l.Accept()
			if err != nil {
				return
			}
			work.Go(func() { join(client.(*net.TCPConn), targets[n%len(targets)], targets[(n+1)%len(targets)]) })
		}
	})
}

// join passes bytes between a client and a target until both have closed, or
// one is gone. If the target is down, it takes the next one.
func join(client *net.TCPConn, target, next string) {
	defer client.Close()
	c, err := net.Dial("tcp", target)
	if err != nil {
		c, err = net.Dial("tcp", next)
	}
	if err != nil {
		client.SetLinger(0) // a reset, since a normal close would look different to clients
		return
	}
	server := c.(*net.TCPConn)
	defer server.Close()
	var back sync.WaitGroup
	back.Go(func() {
		io.Copy(client, server)
		client.Close()
	})
	io.Copy(server, client)
	server.CloseWrite()
	back.Wait()
}
