package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/certs"
)

// Dialer opens connections to brokers, ready for requests.
type Dialer struct {
	cfg   Config
	certs *certs.Client // nil for plaintext
	auth  *authenticator
	// own reports whether this process itself listens on an address; nil before Avoid.
	own atomic.Pointer[func(net.Addr) bool]

	emulator *emulator
	answered atomic.Pointer[Idempotence] // its answer; nil before
}

// Avoid makes Dial refuse connections that lead to this process itself.
func (d *Dialer) Avoid(own func(net.Addr) bool) { d.own.Store(&own) }

// NewDialer returns a dialer. Config.Check reports whether its settings can work.
func NewDialer(cfg Config) *Dialer {
	d := &Dialer{cfg: cfg.withDefaults(), auth: newAuthenticator(cfg.SASL)}
	if cfg.TLS != nil {
		d.certs = newCertificates(*cfg.TLS, d.cfg.Log)
	}
	d.emulator = newEmulator(&d.cfg)
	return d
}

// Authenticates reports whether Dial logs in to the brokers by SASL.
func (d *Dialer) Authenticates() bool { return d.cfg.SASL.Mechanism != "" }

// Identifies reports whether Oncegate uses credentials of its own: SASL, or a client
// certificate.
func (d *Dialer) Identifies() bool {
	return d.Authenticates() || d.cfg.TLS != nil && d.cfg.TLS.CertFile != ""
}

// Session is a connection with an authentication that ends at a certain time (KIP-368). The
// broker closes it at the first request after that.
type Session struct {
	net.Conn
	Ends time.Time
}

// Dial connects to the broker at addr (host:port), including TLS and SASL. It resolves the
// name each time, and reads files again if they have changed.
//
// If the broker limits how long the authentication lasts, the connection is a *Session.
// Otherwise, and inside the Session, it is a *tls.Conn, or without TLS a plain *net.TCPConn.
// Without SASL, nothing has been sent on it. If Oncegate checks sequences for the brokers, it is the
// end of a pipe.
//
// The error is a *DialError.
func (d *Dialer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	emulates, err := d.emulates(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn, err := d.dial(ctx, addr)
	if err != nil || !emulates {
		return conn, err
	}
	if limited, ok := conn.(*Session); ok {
		return &Session{Conn: d.emulator.wrap(limited.Conn), Ends: limited.Ends}, nil
	}
	return d.emulator.wrap(conn), nil
}

// dial is Dial, without idempotence for brokers that have none.
func (d *Dialer) dial(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.DialTimeout)
	defer cancel()
	conn, err := d.connect(ctx, addr)
	if err != nil || d.cfg.SASL.Mechanism == "" {
		return conn, err
	}
	ends, err := d.authenticate(ctx, conn, addr)
	if err != nil {
		conn.Close()
		return nil, err
	}
	if !ends.IsZero() {
		return &Session{Conn: conn, Ends: ends}, nil
	}
	return conn, nil
}

// connect opens a connection, including TLS but not SASL.
func (d *Dialer) connect(ctx context.Context, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, &DialError{Addr: addr, Step: StepResolve, Err: errors.New("the address is not host:port")}
	}
	to, err := pinned(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn, err := d.cfg.Network(ctx, to)
	if err != nil {
		return nil, d.explainConnect(addr, err)
	}
	if own := d.own.Load(); own != nil && (*own)(conn.RemoteAddr()) {
		conn.Close()
		return nil, leadsToOncegate(addr)
	}
	if d.certs == nil {
		return conn, nil
	}
	cfg, err := d.certs.Config(host)
	if err != nil {
		conn.Close()
		return nil, &DialError{Addr: addr, Step: StepTLS, Err: err}
	}
	secured := tls.Client(conn, cfg)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, d.explainTLS(addr, err)
	}
	return secured, nil
}

// ErrOncegate means that an address leads to Oncegate instead of a broker.
var ErrOncegate = errors.New("Oncegate itself listens there")

func leadsToOncegate(addr string) error {
	return &DialError{Addr: addr, Step: StepConnect, Err: ErrOncegate, Advice: "set UPSTREAM_BROKERS to the addresses of Kafka's brokers"}
}

func connectTCP(ctx context.Context, addr string) (net.Conn, error) {
	// If a broker disappears without closing the connection, that is noticed after half a
	// minute.
	dialer := net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}}
	return dialer.DialContext(ctx, "tcp", addr)
}

// Step is a step of connecting to a broker.
type Step string

// The steps, in their order. Dial itself sends no first request; Cluster does.
const (
	StepResolve Step = "resolving"
	StepConnect Step = "connecting"
	StepTLS     Step = "TLS"
	StepSASL    Step = "SASL"
	StepRequest Step = "the first request"
)

// DialError says at which step connecting failed, why, and what to do about it. Its text
// contains no secret. It is always the same for the same reason, so that it can be logged
// once.
type DialError struct {
	Addr      string
	Step      Step
	Mechanism Mechanism // at StepSASL
	Err       error
	Advice    string // may be empty
}

func (e *DialError) Error() string {
	step := string(e.Step)
	if e.Step == StepSASL {
		step += " " + string(e.Mechanism)
	}
	text := fmt.Sprintf("broker %s: %s: %v", e.Addr, step, e.Err)
	if e.Advice != "" {
		text += ": " + e.Advice
	}
	return text
}

func (e *DialError) Unwrap() error { return e.Err }
