// Package dial opens connections to brokers: TCP, TLS and SASL. If that fails, the error says at
// which step, and what to do about it.
package dial

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/internal/socket/names"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// Config says how to reach brokers.
type Config struct {
	ClientID    string
	DialTimeout time.Duration // for one attempt, after its lookup: connecting, TLS and SASL together
	TLS         *certs.Files  // nil for plaintext
	SASL        sasl.Config
	Network     func(ctx context.Context, addr string) (net.Conn, error) // nil for TCP
	Log         *zap.Logger
}

// Dialer opens connections to brokers.
type Dialer struct {
	cfg   Config
	certs *certs.Client // nil for plaintext
	auth  *sasl.Authenticator
	// normalise says in which form SCRAM's password has worked last.
	normalise atomic.Bool
	// isOwnAddr reports whether this process itself listens on an address; nil before Avoid.
	isOwnAddr atomic.Pointer[func(net.Addr) bool]
	onAttempt atomic.Pointer[func(addr string, began time.Time, err error)] // nil before OnAttempt
}

// New returns a dialer. It reads no file yet.
func New(cfg Config) *Dialer {
	d := &Dialer{cfg: cfg, auth: sasl.NewAuthenticator(cfg.SASL)}
	if cfg.TLS != nil {
		d.certs = newCertificates(*cfg.TLS, cfg.Log)
	}
	return d
}

func newCertificates(files certs.Files, log *zap.Logger) *certs.Client {
	return certs.NewClient("UPSTREAM_TLS", files, log)
}

// CheckTLS reads the files, and returns what is wrong with them.
func CheckTLS(files *certs.Files) error {
	_, err := newCertificates(*files, zap.NewNop()).Config("")
	return err
}

// Avoid makes Dial refuse connections that lead to this process itself.
func (d *Dialer) Avoid(own func(net.Addr) bool) { d.isOwnAddr.Store(&own) }

// OnAttempt sets a function that gets the result of each attempt to open a TCP connection.
func (d *Dialer) OnAttempt(f func(addr string, began time.Time, err error)) { d.onAttempt.Store(&f) }

// Session is a connection with an authentication that ends at a certain time (KIP-368). The
// broker closes it at the first request after that.
type Session struct {
	net.Conn
	Ends time.Time
}

// Dial connects to the broker at addr (host:port), including TLS and SASL. If the broker limits how
// long the authentication lasts, the connection is a *Session. The error is an *Error.
func (d *Dialer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if d.cfg.Network == nil { // a slow name server is only a delay, as for Kafka's own clients
		ctx = prepareTCP(ctx, addr)
	}
	ctx, cancel := context.WithTimeout(ctx, d.cfg.DialTimeout)
	defer cancel()
	normalise := d.normalise.Load()
	conn, err := d.dial(ctx, addr, normalise)
	if e := new(Error); errors.As(err, &e) && e.Step == StepSASL && d.auth.HasTwoForms() {
		if conn, err := d.dial(ctx, addr, !normalise); err == nil {
			d.normalise.Store(!normalise)
			return conn, nil
		}
	}
	return conn, err
}

func (d *Dialer) dial(ctx context.Context, addr string, normalise bool) (net.Conn, error) {
	conn, err := d.Connect(ctx, addr)
	if err != nil || d.cfg.SASL.Mechanism == "" {
		return conn, err
	}
	ends, err := d.authenticate(ctx, conn, addr, normalise)
	if err != nil {
		conn.Close()
		return nil, err
	}
	if !ends.IsZero() {
		return &Session{Conn: conn, Ends: ends}, nil
	}
	return conn, nil
}

// Connect opens a connection, including TLS but not SASL.
func (d *Dialer) Connect(ctx context.Context, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, &Error{Addr: addr, Step: StepResolve, Err: errors.New("the address is not host:port")}
	}
	conn, err := d.ConnectTCP(ctx, addr)
	if err != nil || d.certs == nil {
		return conn, err
	}
	cfg, err := d.certs.Config(host)
	if err != nil {
		conn.Close()
		return nil, &Error{Addr: addr, Step: StepTLS, Err: err}
	}
	tlsConn := tls.Client(conn, cfg)
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, d.explainTLS(addr, err)
	}
	return tlsConn, nil
}

// ConnectTCP opens a connection without TLS.
func (d *Dialer) ConnectTCP(ctx context.Context, addr string) (net.Conn, error) {
	to, err := pinned(ctx, addr)
	if err != nil {
		return nil, err
	}
	began, network := time.Now(), d.cfg.Network
	if network == nil {
		network = TCP
	}
	conn, err := network(ctx, to)
	isUnresolved := names.IsLookupError(err)
	if err != nil {
		err = d.explainConnect(addr, err)
	}
	// An attempt says nothing of the network if its caller has given up early.
	isCutShort := (ctx.Err() != nil || TimedOut(err)) && time.Since(began) < d.cfg.DialTimeout/2
	if isUnresolved { // the name server may only be slow
		isCutShort = ctx.Err() != nil
	}
	if report := d.onAttempt.Load(); report != nil && (err == nil || !isCutShort) {
		(*report)(addr, began, err)
	}
	if err != nil {
		return nil, err
	}
	if own := d.isOwnAddr.Load(); own != nil && (*own)(conn.RemoteAddr()) {
		conn.Close()
		return nil, LeadsToOncegate(addr)
	}
	return conn, nil
}
