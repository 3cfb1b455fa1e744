package proxy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/certs"
	"github.com/oncegate/oncegate/test/wait"
)

// writePair creates a self-signed certificate that can also sign others.
func writePair(t *testing.T, dir, name string) (certFile, keyFile string, pair tls.Certificate) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	certFile, keyFile = filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	for file, block := range map[string]*pem.Block{certFile: {Type: "CERTIFICATE", Bytes: der}, keyFile: {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if pair, err = tls.LoadX509KeyPair(certFile, keyFile); err != nil {
		t.Fatal(err)
	}
	return certFile, keyFile, pair
}

func trusting(pairs ...tls.Certificate) *tls.Config {
	roots := x509.NewCertPool()
	for _, p := range pairs {
		roots.AddCert(p.Leaf)
	}
	return &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}
}

// encrypted is a rig whose clients need TLS. If clientCA is set, they also need a certificate.
func encrypted(t *testing.T, dir, clientCA string, change ...func(*Config)) *rig {
	t.Helper()
	server := &certs.Server{CertFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key"), ClientCAFile: clientCA, Log: zap.NewNop()}
	cfg, err := server.Config()
	if err != nil {
		t.Fatal(err)
	}
	return newRig(t, append(change, func(c *Config) {
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			if err != nil {
				return nil, err
			}
			return tls.NewListener(l, cfg), nil
		}
	})...)
}

func (r *rig) dialTLS(t *testing.T, cfg *tls.Config) (*testClient, error) {
	t.Helper()
	conn, err := tls.Dial("tcp", r.addr, cfg)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(wait.Limit))
	return &testClient{t: t, conn: conn, name: "test"}, nil
}

// TLS changes nothing else: retries are answered, with and without producer ids, also after a
// connection was lost.
func TestClientsWithTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, pair := writePair(t, dir, "gate")
	r := encrypted(t, dir, "")
	c, err := r.dialTLS(t, trusting(pair))
	if err != nil {
		t.Fatal(err)
	}
	tracked := produceRequest(9, -1, testBatch{pid: c.producerID(), count: 2})
	expect(t, "first", c.produce(tracked), []answerOf{{0, 0, 0}})
	expect(t, "retry", c.produce(tracked), []answerOf{{0, 0, 0}})
	r.hangUp(t, c, plain(0, "ab", 7))
	if c, err = r.dialTLS(t, trusting(pair)); err != nil {
		t.Fatal(err)
	}
	expect(t, "its retry", c.produce(produceRequest(9, 1, plain(0, "ab", 7))), []answerOf{{0, 0, 2}})
	expect(t, "log end", c.end(0), 4)
}

// New connections get a renewed certificate. Existing ones continue.
func TestRenewedCertificate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, old := writePair(t, dir, "gate")
	r := encrypted(t, dir, "")
	before, err := r.dialTLS(t, trusting(old))
	if err != nil {
		t.Fatal(err)
	}
	_, _, renewed := writePair(t, dir, "gate")
	if _, err := r.dialTLS(t, trusting(old)); err == nil {
		t.Error("a new connection still got the old certificate")
	}
	after, err := r.dialTLS(t, trusting(renewed))
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range []*testClient{before, after} {
		expect(t, "produce", c.produce(produceRequest(9, 1, plain(0, "a", int64(i))))[0].code, 0)
	}
}

// If LISTEN_TLS_CLIENT_CA_FILE is set, clients without a certificate of that authority are
// refused. So are clients that don't use TLS. The log says why.
func TestClientCertificates(t *testing.T) {
	t.Parallel()
	dir, clients := t.TempDir(), t.TempDir()
	_, _, pair := writePair(t, dir, "gate")
	clientCA, _, client := writePair(t, clients, "app")
	r := encrypted(t, dir, clientCA)
	cfg := trusting(pair)
	if c, err := r.dialTLS(t, cfg); err == nil { // with TLS 1.3, the client learns it at its first read
		c.mustBeClosed()
	}
	cfg.Certificates = []tls.Certificate{client}
	c, err := r.dialTLS(t, cfg)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "with a certificate", c.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	r.mu.Lock()
	for s := range r.sessions {
		expect(t, "whose the records are", s.Client().Digest(), digestOf("CN=app", "test"))
	}
	r.mu.Unlock()
	plaintext := r.dial(t)
	plaintext.conn.Write([]byte{0, 0, 0, 20, 0, 18, 0, 3})
	plaintext.conn.(*net.TCPConn).CloseWrite()
	for { // an alert comes, then the end
		if _, err := plaintext.conn.Read(make([]byte, 64)); err != nil {
			break
		}
	}
	r.logged(t, "TLS handshake failed")
	eventually(t, "two handshakes have failed", func() bool { return r.Stats().BadFrames.Load() == 2 })
}

// Connections that don't continue their handshake are limited in number, like others, and in
// time. After that there is room again.
func TestHandshakesThatDoNotGoOn(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		_, _, pair := writePair(t, t.TempDir(), "gate")
		const most = 3
		r := b.newRig(func(c *Config) {
			c.MaxConnections = most
			c.Network = func(addr string) (net.Listener, error) {
				l, err := b.listen(addr)
				return bubbleTLSListener{l, &tls.Config{Certificates: []tls.Certificate{pair}}}, err
			}
		})
		var silent []*testClient
		for range most {
			silent = append(silent, r.dial(t))
		}
		eventually(t, "all handshakes have begun", func() bool { return r.handshakes.Load() == most })
		r.dial(t).mustBeClosed()
		r.logged(t, "MAX_CONNECTIONS=3 are open")
		for _, c := range silent {
			c.mustBeClosed()
		}
		c := r.dial(t)
		c.conn = tls.Client(c.conn, trusting(pair))
		expect(t, "produce", c.produce(produceRequest(9, 1, plain(0, "a", 7)))[0].code, 0)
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
	_, _, pair := writePair(t, dir, "gate")
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for name, stop := range map[string]bool{"client closes": false, "and Oncegate stops": true} {
			t.Run(tls.VersionName(version)+", "+name, func(t *testing.T) {
				r, cfg := encrypted(t, dir, ""), trusting(pair)
				cfg.MaxVersion = version
				c, err := r.dialTLS(t, cfg)
				if err != nil {
					t.Fatal(err)
				}
				c.producerID()
				s := r.theSession(t)
				s.UplinkMu.Lock() // as if the broker were slow
				const count = 200
				for i := range int64(count) {
					c.send(produceRequest(9, 0, plain(0, "x", i)))
				}
				c.conn.Close()
				if stop {
					s.Client().Conn.StopReading() // as Shutdown does
				}
				s.UplinkMu.Unlock()
				eventually(t, "the session has ended", func() bool { return r.Stats().Connections.Load() == 0 })
				if n := r.Stats().Unprotected.Load(); n != count {
					t.Fatalf("%d of %d messages were forwarded", n, count)
				}
				direct := r.direct(t)
				eventually(t, "all are stored", func() bool { return direct.end(0) == count })
			})
		}
	}
}

// Oncegate counts the bytes that a client has not received, to learn which successes it has missed.
// So nothing may follow the answers if Oncegate ends the connection while the client may be closing it.
func TestKillWritesNothingWithTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, pair := writePair(t, dir, "gate")
	r := encrypted(t, dir, "")
	c, err := r.dialTLS(t, trusting(pair))
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "answer", c.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	r.theSession(t).Kill()
	c.conn = c.conn.(*tls.Conn).NetConn()
	c.mustBeClosed()
}
