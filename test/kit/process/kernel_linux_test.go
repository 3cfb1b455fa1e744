package process

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/oncegate/oncegate/test/kit/wait"
)

func connection(t *testing.T) (client *net.TCPConn, server net.Conn) {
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
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); server.Close() })
	return c.(*net.TCPConn), server
}

// A socket is deserted from the other side's close or reset until its own close.
func TestDeserted(t *testing.T) {
	inherited := len(Deserted(os.Getpid()))
	are := func(n int) func() bool { return func() bool { return len(Deserted(os.Getpid())) == inherited+n } }
	for _, linger := range []int{-1, 0} {
		client, server := connection(t)
		wait.Until(t, "an open connection is not listed", are(0))
		client.SetLinger(linger)
		client.Close()
		wait.Until(t, "it is listed", are(1))
		server.Close()
		wait.Until(t, "it is not listed any more", are(0))
	}
}

func TestHasUnread(t *testing.T) {
	client, server := connection(t)
	unread := func() bool { return HasUnread(os.Getpid(), server.LocalAddr().(*net.TCPAddr).Port) }
	client.Write([]byte{1})
	wait.Until(t, "the byte waits", unread)
	server.Read(make([]byte, 1))
	if unread() {
		t.Error("a byte that was read still waits")
	}
}

func TestStopped(t *testing.T) {
	p, err := Start(exec.Command("sleep", "600"))
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	if p.Stopped() {
		t.Error("it counts as stopped while it runs")
	}
	p.Signal(syscall.SIGSTOP)
	wait.Until(t, "it has stopped", p.Stopped)
}
