// Package tap stands between a client and a server, and lets a test decide what passes. For
// faults that strike real clients at random, see internal/socket/faults.
package tap

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
)

// Handler serves a client's connection, and the connection to the server that belongs to it.
// Both are closed when it returns.
type Handler func(client, server net.Conn)

// Before runs a tap in front of target until the test ends, and returns its address.
func Before(tb testing.TB, target string, serve Handler) (addr string) {
	tb.Helper()
	return Listen(tb, "127.0.0.1:0", func() string { return target }, serve)
}

// Listen is like Before, but listens at addr. It asks for the target of each new connection.
func Listen(tb testing.TB, addr string, target func() string, serve Handler) string {
	tb.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		tb.Fatal(err)
	}
	Serve(tb, l, func() (net.Conn, error) { return net.Dial("tcp", target()) }, serve)
	return l.Addr().String()
}

// Serve runs a tap on any network. When the test ends, it closes the listener and all
// connections, and waits for their handlers.
func Serve(tb testing.TB, l net.Listener, dial func() (net.Conn, error), serve Handler) {
	running, stop := context.WithCancel(context.Background())
	var work sync.WaitGroup
	join := func(client net.Conn) {
		defer client.Close()
		server, err := dial()
		if err != nil {
			return
		}
		defer server.Close()
		defer context.AfterFunc(running, func() { client.Close(); server.Close() })()
		serve(client, server)
	}
	work.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			work.Go(func() { join(client) })
		}
	})
	tb.Cleanup(func() {
		l.Close()
		stop()
		work.Wait()
	})
}

// Join is a Handler that passes all bytes on, until one side ends.
func Join(client, server net.Conn) {
	var forth sync.WaitGroup
	forth.Go(func() {
		io.Copy(server, client)
		server.Close()
	})
	io.Copy(client, server)
	client.Close()
	forth.Wait()
}
