package frame

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Ahead waits for nothing that is missing, takes nothing away, and hides no end.
func TestAhead(t *testing.T) {
	t.Parallel()
	for _, want := range []error{io.EOF, syscall.ECONNRESET} {
		client, server := tcpPair(t)
		defer server.Close()
		f, soon := New(server, 100, 0, func() {}), time.Now().Add(time.Minute)
		if f.Most() != 100 {
			t.Errorf("the largest frame has %d bytes, want 100", f.Most())
		}
		if got := f.Ahead(1, time.Time{}); got != nil || f.HasMore() {
			t.Fatalf("nothing was sent, and %q is ahead", got)
		}
		client.Write([]byte("\x00\x00\x00\x04ab"))
		if got := f.Ahead(6, soon); string(got) != "\x00\x00\x00\x04ab" || f.Ahead(8, time.Time{}) != nil || !f.HasMore() {
			t.Fatalf("half a frame was sent, and %q is ahead", got)
		}
		client.Write([]byte("cd"))
		if got, _, err := f.Whole(4); string(got) != "\x00\x00\x00\x04abcd" {
			t.Fatalf("the frame is %q, %v", got, err)
		}
		if want != io.EOF {
			client.(*net.TCPConn).SetLinger(0)
		}
		client.Close()
		if got := f.Ahead(1, soon); got != nil {
			t.Fatalf("%q is ahead of the end", got)
		}
		if _, err := f.Head(); !errors.Is(err, want) {
			t.Errorf("the end is %v, want %v", err, want)
		}
	}
}

// A TLS record has arrived, and TLS has not read it yet. Ahead finds it without being told to wait.
func TestAheadBehindTLS(t *testing.T) {
	near, far := tcpPair(t)
	server, client := tls.Server(near, secured.NewAuthority(t).Server(t)), tls.Client(far, &tls.Config{InsecureSkipVerify: true})
	go client.Handshake()
	if err := server.Handshake(); err != nil {
		t.Fatal(err)
	}
	client.Write([]byte("next"))
	f := New(server, 1<<10, 0, func() {})
	defer f.Drop()
	wait.Until(t, "the bytes are ahead", func() bool { return string(f.Ahead(4, time.Time{})) == "next" })
}
