package peer

import (
	"io"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func pair(t *testing.T) (client, server *net.TCPConn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); s.Close() })
	return c.(*net.TCPConn), s.(*net.TCPConn)
}

// Watch notices the end of a connection even if unread data waits, after a normal close
// and after a reset. It says nothing about a connection that stays open, or that this
// side has closed.
func TestWatch(t *testing.T) {
	w, err := NewWatch()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	reported := make(chan string, 10)
	add := func(name string) (client, server *net.TCPConn) {
		client, server = pair(t)
		w.Add(server, func() { reported <- name })
		return client, server
	}
	expect := func(name string) {
		t.Helper()
		select {
		case got := <-reported:
			if got != name {
				t.Errorf("the watch reported %s, want %s", got, name)
			}
		case <-time.After(wait.Limit):
			t.Errorf("the watch did not report %s", name)
		}
	}
	open, _ := add("open")
	open.Write([]byte("x"))
	_, ours := add("closed on our side")
	ours.Close()
	c, _ := add("closed")
	c.Write([]byte("unread"))
	c.Close()
	expect("closed")
	c, _ = add("reset")
	c.SetLinger(0)
	c.Close()
	expect("reset")
	c, s := pair(t)
	w.Add(s, func() { reported <- "a cancelled connection" })()
	c.Close()
	s.Read(make([]byte, 1)) // until the end has arrived
	w.Look()
	if len(reported) > 0 {
		t.Errorf("the watch reported %s", <-reported)
	}
}

// Data that has arrived counts as received, even if nobody reads it. Data that doesn't
// fit into the other side's buffer doesn't count, nor does data that comes after the
// other side has closed.
func TestReceived(t *testing.T) {
	c, s := pair(t)
	s.Write(make([]byte, 1000))
	wait.Until(t, "all is received", func() bool { return Received(s, 1000) == 1000 })
	c.SetReadBuffer(4096)
	written := int64(1000)
	wait.Until(t, "the buffers are full", func() bool {
		s.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		n, err := s.Write(make([]byte, 1<<20))
		written += int64(n)
		return err != nil && written > 256<<10
	})
	if n := Received(s, written); n >= written || n < 1000 {
		t.Errorf("%d of %d bytes are received", n, written)
	}
	c, s = pair(t)
	s.Write(make([]byte, 100))
	c.Read(make([]byte, 100))
	c.Close()
	s.Write(make([]byte, 50))
	awaitReset(t, s)
	s.Read(make([]byte, 1)) // this clears the socket's error
	if n, last := Received(s, 150), Last(s, 150); n != 100 || last != 100 {
		t.Errorf("%d bytes are received, and %d in the end, want 100", n, last)
	}
	c, s = pair(t)
	s.Write(make([]byte, 100))
	c.SetLinger(0)
	c.Close()
	awaitReset(t, s)
	if n := Last(s, 100); n != 100 {
		t.Errorf("%d bytes may be received before a reset, want 100", n)
	}
}

func awaitReset(t *testing.T, conn *net.TCPConn) {
	t.Helper()
	wait.Until(t, "the reset has arrived", func() (is bool) {
		err := control(conn, func(fd int) error {
			info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
			is = info.State == tcpClose
			return err
		})
		return is && err == nil
	})
}

// The client has closed the connection, but the server writes two answers. The client's
// machine refuses the first with a reset, and writing the second fails. The client has
// neither.
func TestLastAfterAFailedWrite(t *testing.T) {
	for _, fails := range []bool{false, true} {
		client, server := pair(t)
		client.Close()
		server.Read(make([]byte, 1)) // until the end has arrived
		if _, err := server.Write(make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
		awaitReset(t, server)
		if fails {
			if _, err := server.Write(make([]byte, 100)); err == nil {
				t.Fatal("writing the second answer succeeded")
			}
		}
		if got := Last(server, 100); got != 0 {
			t.Errorf("after a failed write %v: %d bytes are received, want 0", fails, got)
		}
	}
}

// The client reads an answer and resets the connection. The server reads first, and so gets
// the error of the reset. Its next write then fails as after a normal close. The answer
// counts as received, though it is not acknowledged.
func TestLastAfterAResetThatWasRead(t *testing.T) {
	client, server := pair(t)
	for range 10 { // a client that sends on acknowledges answers with its next request
		client.Write(make([]byte, 1))
		server.Read(make([]byte, 1))
		server.Write(make([]byte, 1))
		client.Read(make([]byte, 1))
	}
	client.Write(make([]byte, 1))
	server.Read(make([]byte, 1))
	server.Write(make([]byte, 100))
	if n, err := client.Read(make([]byte, 100)); n != 100 {
		t.Fatal(n, err)
	}
	client.SetLinger(0)
	client.Close()
	if _, err := server.Read(make([]byte, 1)); err == nil {
		t.Fatal("no reset")
	}
	_, err := server.Write(make([]byte, 50))
	if err == nil {
		t.Fatal("writing after the reset succeeded")
	}
	if got := Last(server, 110); got != 110 {
		t.Errorf("after %v: %d bytes are received, want 110", err, got)
	}
}

// What a client has received over several paths can't be told, so there is only one.
func TestNoMultipathTCP(t *testing.T) {
	l, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var d net.Dialer
	d.SetMultipathTCP(true)
	c, err := d.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if several, err := s.(*net.TCPConn).MultipathTCP(); several || err != nil {
		t.Errorf("Multipath TCP: %v, %v", several, err)
	}
}

// encrypted stands for a TLS connection.
type encrypted struct{ net.Conn }

func (e encrypted) NetConn() net.Conn { return e.Conn }

// A client with TLS closes its half of the connection while many answers wait. It reads most of
// them, and then closes the other half. What it has read counts as received.
func TestLastWhileAHalfClosedClientReads(t *testing.T) {
	client, server := pair(t)
	client.SetReadBuffer(64 << 10)
	server.SetWriteBuffer(1 << 20)
	written, answers := 0, make([]byte, 8<<20)
	for written == 0 {
		server.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		written, _ = server.Write(answers)
	}
	client.CloseWrite()
	last := make(chan int64)
	go func() { last <- Last(encrypted{server}, int64(written)) }()
	time.Sleep(50 * time.Millisecond) // so that Last sees all of them wait
	read, _ := io.CopyN(io.Discard, client, int64(written)*8/10)
	client.Close()
	if got := <-last; got < read {
		t.Errorf("%d of %d bytes are received, and the client has read %d", got, written, read)
	}
}

// A client with TLS has closed the connection before an answer is written. It doesn't have the answer.
func TestLastWithTLSAfterAClose(t *testing.T) {
	client, server := pair(t)
	client.Close()
	server.Read(make([]byte, 1)) // until the end has arrived
	server.Write(make([]byte, 100))
	if got := Last(encrypted{server}, 100); got == 100 {
		t.Error("the answer counts as received")
	}
}
