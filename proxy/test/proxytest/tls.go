package proxytest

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

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// WritePair creates a self-signed certificate that can also sign others.
func WritePair(t *testing.T, dir, name string) (certFile, keyFile string, pair tls.Certificate) {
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

func Trusting(pairs ...tls.Certificate) *tls.Config {
	roots := x509.NewCertPool()
	for _, p := range pairs {
		roots.AddCert(p.Leaf)
	}
	return &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}
}

// Encrypted is a rig whose clients need TLS. If clientCA is set, they also need a certificate.
func Encrypted(t *testing.T, dir, clientCA string, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	server := &certs.Server{CertFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key"), ClientCAFile: clientCA, Log: zap.NewNop()}
	cfg, err := server.Config()
	if err != nil {
		t.Fatal(err)
	}
	return NewRig(t, append(change, func(c *proxy.Config) {
		c.Network = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			if err != nil {
				return nil, err
			}
			return tls.NewListener(l, cfg), nil
		}
	})...)
}

func (r *Rig) DialTLS(t *testing.T, cfg *tls.Config) (*Client, error) {
	t.Helper()
	conn, err := tls.Dial("tcp", r.BrokerAddr, cfg)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(wait.Limit))
	return &Client{T: t, Conn: conn, Name: "test"}, nil
}
