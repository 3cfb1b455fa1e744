package refusing

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// echoing returns a listener that sends back what it gets, and a channel with the error that has ended its Accept.
func echoing(t *testing.T) (*Listener, <-chan error) {
	plain, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", kafka.Ports(t, 1)))
	if err != nil {
		t.Fatal(err)
	}
	l, ended := Wrap(plain), make(chan error, 1)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				ended <- err
				return
			}
			go func() {
				defer conn.Close()
				io.Copy(conn, conn)
			}()
		}
	}()
	return l, ended
}

func connect(t *testing.T, l *Listener) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	echo(t, conn)
	return conn
}

func echo(t *testing.T, conn net.Conn) {
	t.Helper()
	conn.Write([]byte{1})
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
}

func refuse(t *testing.T, l *Listener, refuse bool) {
	t.Helper()
	if err := l.Refuse(refuse); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyNewConnectionsAreRefused(t *testing.T) {
	l, _ := echoing(t)
	for range 100 {
		present := connect(t, l)
		refuse(t, l, true)
		if _, err := net.Dial("tcp", l.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("a new connection: %v", err)
		}
		echo(t, present)
		refuse(t, l, false)
	}
}

// Go's listeners have SO_REUSEADDR, like those of most servers.
func TestThePortStaysOursUntilClose(t *testing.T) {
	l, ended := echoing(t)
	connect(t, l)
	refuse(t, l, true)
	_, port, _ := net.SplitHostPort(l.Addr().String())
	for _, host := range []string{"127.0.0.1", ""} {
		if _, err := net.Listen("tcp", net.JoinHostPort(host, port)); !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("another listener on %q: %v", host, err)
		}
	}
	l.Close()
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept has ended with %v", err)
	}
	next, err := net.Listen("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	next.Close()
}
