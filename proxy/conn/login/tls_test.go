package login_test

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// TLS changes nothing else: retries are answered, with and without producer ids, also after a
// connection was lost.
func TestClientsWithTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, pair := WritePair(t, dir, "gate")
	r := Encrypted(t, dir, "")
	c, err := r.DialTLS(t, Trusting(pair))
	if err != nil {
		t.Fatal(err)
	}
	tracked := ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 2})
	Expect(t, "first", c.Produce(tracked), []Answer{{0, 0, 0}})
	Expect(t, "retry", c.Produce(tracked), []Answer{{0, 0, 0}})
	r.HangUp(t, c, Plain(0, "ab", 7))
	if c, err = r.DialTLS(t, Trusting(pair)); err != nil {
		t.Fatal(err)
	}
	Expect(t, "its retry", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", 7))), []Answer{{0, 0, 2}})
	Expect(t, "log end", c.End(0), 4)
}

// New connections get a renewed certificate. Existing ones continue.
func TestRenewedCertificate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, old := WritePair(t, dir, "gate")
	r := Encrypted(t, dir, "")
	before, err := r.DialTLS(t, Trusting(old))
	if err != nil {
		t.Fatal(err)
	}
	_, _, renewed := WritePair(t, dir, "gate")
	if _, err := r.DialTLS(t, Trusting(old)); err == nil {
		t.Error("a new connection still got the old certificate")
	}
	after, err := r.DialTLS(t, Trusting(renewed))
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range []*Client{before, after} {
		Expect(t, "produce", c.Produce(ProduceRequest(9, 1, Plain(0, "a", int64(i))))[0].Code, 0)
	}
}

// If LISTEN_TLS_CLIENT_CA_FILE is set, clients without a certificate of that authority are
// refused. So are clients that don't use TLS. The log says why.
func TestClientCertificates(t *testing.T) {
	t.Parallel()
	dir, clients := t.TempDir(), t.TempDir()
	_, _, pair := WritePair(t, dir, "gate")
	clientCA, _, client := WritePair(t, clients, "app")
	r := Encrypted(t, dir, clientCA)
	cfg := Trusting(pair)
	if c, err := r.DialTLS(t, cfg); err == nil { // with TLS 1.3, the client learns it at its first read
		c.MustBeClosed()
	}
	cfg.Certificates = []tls.Certificate{client}
	c, err := r.DialTLS(t, cfg)
	if err != nil {
		t.Fatal(err)
	}
	Expect(t, "with a certificate", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	r.Mu.Lock()
	for s := range r.Sessions {
		Expect(t, "whose the records are", s.Client().Digest(), DigestOf("CN=app", "test"))
	}
	r.Mu.Unlock()
	plaintext := r.Dial(t)
	plaintext.Conn.Write([]byte{0, 0, 0, 20, 0, 18, 0, 3})
	plaintext.Conn.(*net.TCPConn).CloseWrite()
	for { // an alert comes, then the end
		if _, err := plaintext.Conn.Read(make([]byte, 64)); err != nil {
			break
		}
	}
	r.Logged(t, "TLS handshake failed")
	Eventually(t, "two handshakes have failed", func() bool { return r.Stats().BadFrames.Load() == 2 })
}

// A probe speaks HTTP. A client that closes after its hello has a problem, such as a certificate that it does not trust.
func TestProbesAreNoClients(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	WritePair(t, dir, "tls")
	r := Encrypted(t, dir, "")
	r.Dial(t).Conn.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
	r.Logged(t, "ended during its TLS handshake")
	Expect(t, "failed handshakes", r.Logs.FilterMessageSnippet("TLS handshake failed").Len(), 0)

	conn := r.Dial(t).Conn
	closes := func(tls.ConnectionState) error { return conn.Close() }
	_ = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, VerifyConnection: closes}).Handshake()
	r.Logged(t, "TLS handshake failed")
}

// Connections that don't continue their handshake are limited in number, like others, and in
// time. After that there is room again.
func TestHandshakesThatDoNotGoOn(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		_, _, pair := WritePair(t, t.TempDir(), "gate")
		const most = 3
		r := b.NewRig(func(c *proxy.Config) {
			c.MaxConnections = most
			c.Network = func(addr string) (net.Listener, error) {
				l, err := b.Listen(addr)
				return bubbleTLSListener{l, &tls.Config{Certificates: []tls.Certificate{pair}}}, err
			}
		})
		var silent []*Client
		for range most {
			silent = append(silent, r.Dial(t))
		}
		Eventually(t, "all handshakes have begun", func() bool { return r.Handshakes.Load() == most })
		r.Dial(t).MustBeClosed()
		r.Logged(t, "MAX_CONNECTIONS=3 are open")
		for _, c := range silent {
			c.MustBeClosed()
		}
		// crypto/tls closes a connection before its handshake returns.
		Eventually(t, "all handshakes have ended", func() bool { return r.Handshakes.Load() == 0 })
		c := r.Dial(t)
		c.Conn = tls.Client(c.Conn, Trusting(pair))
		Expect(t, "produce", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 7)))[0].Code, 0)
	})
}

type bubbleTLSListener struct {
	net.Listener
	config *tls.Config
}

type bubbleTLSConn struct{ *tls.Conn }

func (bubbleTLSConn) Unacknowledged() int { return 0 }
func (bubbleTLSConn) PeerClosed() bool    { return false }

func (l bubbleTLSListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return bubbleTLSConn{tls.Server(c, l.config)}, err
}

// A client with TLS wants no answers (acks=0), and closes at once. Everything must be stored, as
// without TLS. With TLS 1.2, one read returns the last bytes together with the connection's end.
func TestNothingIsLostWithTLSAndWithoutAcks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, pair := WritePair(t, dir, "gate")
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for name, stop := range map[string]bool{"client closes": false, "and Oncegate stops": true} {
			t.Run(tls.VersionName(version)+", "+name, func(t *testing.T) {
				r, cfg := Encrypted(t, dir, ""), Trusting(pair)
				cfg.MaxVersion = version
				c, err := r.DialTLS(t, cfg)
				if err != nil {
					t.Fatal(err)
				}
				c.ProducerID()
				s := r.TheSession(t)
				s.UplinkMu.Lock() // as if the broker were slow
				const count = 200
				for i := range int64(count) {
					c.Send(ProduceRequest(9, 0, Plain(0, "x", i)))
				}
				c.Conn.Close()
				if stop {
					s.Client().Conn.StopReading() // as Shutdown does
				}
				s.UplinkMu.Unlock()
				Eventually(t, "the session has ended", func() bool { return r.Stats().Connections.Load() == 0 })
				if n := r.Stats().Unprotected.Load(); n != count {
					t.Fatalf("%d of %d messages were forwarded", n, count)
				}
				direct := r.Direct(t)
				Eventually(t, "all are stored", func() bool { return direct.End(0) == count })
			})
		}
	}
}

// Oncegate counts the bytes that a client has not received, to learn which successes it has missed.
// So nothing may follow the answers if Oncegate ends the connection while the client may be closing it.
func TestKillWritesNothingWithTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, pair := WritePair(t, dir, "gate")
	r := Encrypted(t, dir, "")
	c, err := r.DialTLS(t, Trusting(pair))
	if err != nil {
		t.Fatal(err)
	}
	Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	r.TheSession(t).Kill()
	c.Conn = c.Conn.(*tls.Conn).NetConn()
	c.MustBeClosed()
}
