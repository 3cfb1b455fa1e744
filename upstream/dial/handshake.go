package dial

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/rcrowley/go-metrics"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream/sasl"
)

// authenticate lets sarama do the SASL handshake on conn, and takes the connection back. ends
// is when the broker will end the session, zero for never.
func (d *Dialer) authenticate(ctx context.Context, conn net.Conn, addr string, normalise bool) (ends time.Time, err error) {
	return d.logIn(ctx, conn, addr, d.cfg.Sarama(), normalise)
}

// LogInAgain begins a new session on a connection (KIP-368, Kafka 2.2). If the old one has
// ended, the broker accepts no other request before.
func (d *Dialer) LogInAgain(ctx context.Context, conn net.Conn, addr string) (ends time.Time, err error) {
	cfg := d.cfg.Sarama()
	cfg.Version, cfg.ApiVersionsRequest = sarama.V2_2_0_0, false
	return d.logIn(ctx, conn, addr, cfg, d.normalise.Load())
}

func (d *Dialer) logIn(ctx context.Context, conn net.Conn, addr string, cfg *sarama.Config, normalise bool) (ends time.Time, err error) {
	secrets, err := d.auth.Configure(ctx, cfg, normalise)
	if err != nil {
		return time.Time{}, &Error{Addr: addr, Step: StepSASL, Mechanism: d.cfg.SASL.Mechanism, Err: err}
	}
	recorder := &handshakeConn{Conn: conn}
	cfg.Net.Proxy.Dialer = recorder
	broker := sarama.NewBroker(addr)
	if err := broker.Open(cfg); err != nil {
		return time.Time{}, &Error{Addr: addr, Step: StepSASL, Mechanism: d.cfg.SASL.Mechanism, Err: err}
	}
	// Open continues in the background, and Connected waits for it. A Kerberos server that
	// does not answer could delay it beyond ctx.
	done := make(chan error, 1)
	go func() {
		_, err := broker.Connected()
		recorder.takeBack(err == nil)
		broker.Close()
		done <- err
	}()
	select {
	case err = <-done:
	case <-ctx.Done():
		conn.Close()
		err = ctx.Err()
	}
	if err != nil {
		return time.Time{}, d.explainSASL(addr, err, recorder.info(), secrets)
	}
	// sarama sets deadlines and doesn't clear them.
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return time.Time{}, &Error{Addr: addr, Step: StepSASL, Mechanism: d.cfg.SASL.Mechanism, Err: Reason(err)}
	}
	return recorder.info().ends, nil
}

// explainSASL turns the error of a SASL handshake into an Error.
func (d *Dialer) explainSASL(addr string, err error, s handshakeInfo, secrets []string) error {
	e := &Error{Addr: addr, Step: StepSASL, Mechanism: d.cfg.SASL.Mechanism, Err: sasl.Scrubbed(Reason(err), secrets...)}
	switch {
	case errors.Is(err, sarama.ErrUnsupportedSASLMechanism):
		e.Err = errors.New("the broker does not offer the mechanism")
		e.Advice = "set UPSTREAM_SASL_MECHANISM to one that it offers: " + strings.Join(s.offered, ", ")
	case errors.Is(err, sarama.ErrIllegalSASLState):
		e.Err = errors.New("the broker's listener asks for no SASL")
		e.Advice = "use its SASL port, or unset UPSTREAM_SASL_MECHANISM"
	case errors.Is(err, sarama.ErrSASLAuthenticationFailed), Closed(err) && s.authenticating:
		if Closed(err) {
			e.Err = errors.New("the broker closed the connection while authenticating")
		} else {
			e.Err = errors.New("the broker refuses the credentials")
			if s.refusal != "" {
				e.Err = sasl.Scrubbed(fmt.Errorf("%w (%s)", e.Err, s.refusal), secrets...)
			}
		}
		e.Advice = d.auth.Advice(secrets)
		d.auth.Refused(secrets)
	case Closed(err):
		e.Err = errors.New("the broker closed the connection at the first request")
		e.Advice = "the port may need TLS (UPSTREAM_TLS=on), or may not be Kafka's"
	case TimedOut(err):
		e.Advice = fmt.Sprintf("not done within UPSTREAM_DIAL_TIMEOUT=%v", d.cfg.DialTimeout)
	case d.cfg.SASL.Mechanism == sasl.GSSAPI:
		e.Advice = d.auth.Advice(secrets)
	default:
		e.Advice = adviceOnAlert(err)
	}
	return e
}

// handshakeConn gives sarama an open connection for the handshake. It records what is sent and received, since
// sarama doesn't tell how long the session lasts, or which mechanisms the broker offers. After
// takeBack, sarama's Close leaves the connection open.
type handshakeConn struct {
	net.Conn
	mu             sync.Mutex
	taken          bool
	sent, received []byte
	last           time.Time // when something was last received
}

// maxRecorded limits what is recorded of a handshake. Usually that is a few kilobytes, Kerberos
// tickets included.
const maxRecorded = 1 << 20

// Dial implements proxy.Dialer, through which sarama gets its connection.
func (c *handshakeConn) Dial(string, string) (net.Conn, error) { return c, nil }

func (c *handshakeConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.received)+n <= maxRecorded {
		c.received = append(c.received, p[:n]...)
	}
	c.last = time.Now()
	return n, err
}

func (c *handshakeConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.sent)+n <= maxRecorded {
		c.sent = append(c.sent, p[:n]...)
	}
	return n, err
}

// takeBack sets whether Close leaves the connection open.
func (c *handshakeConn) takeBack(taken bool) {
	c.mu.Lock()
	c.taken = taken
	c.mu.Unlock()
}

func (c *handshakeConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.taken {
		return nil
	}
	return c.Conn.Close()
}

// handshakeInfo holds what was found in the recorded frames of a handshake.
type handshakeInfo struct {
	offered        []string  // the broker's mechanisms, if it refuses the requested one
	authenticating bool      // SaslAuthenticate was sent
	refusal        string    // the broker's error message
	ends           time.Time // of the session; zero for never
}

// info reads the recorded frames. It ignores frames that it can't read: after SaslHandshake
// v0, tokens follow that are no Kafka messages.
func (c *handshakeConn) info() (s handshakeInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	requests, responses := frames(c.sent), frames(c.received)
	for i, r := range requests {
		if len(r) < 8 {
			return s
		}
		key, version := int16(binary.BigEndian.Uint16(r)), int16(binary.BigEndian.Uint16(r[2:]))
		s.authenticating = s.authenticating || key == int16(kmsg.SASLAuthenticate)
		if i >= len(responses) || len(responses[i]) < 4 {
			return s
		}
		body := responses[i][4:]
		switch kmsg.Key(key) {
		case kmsg.SASLHandshake:
			m := kmsg.NewPtrSASLHandshakeResponse()
			m.SetVersion(version)
			if m.ReadFrom(body) == nil && m.ErrorCode != 0 {
				s.offered = m.SupportedMechanisms
			}
		case kmsg.SASLAuthenticate:
			m := kmsg.NewPtrSASLAuthenticateResponse()
			m.SetVersion(version)
			if m.IsFlexible() && len(body) > 0 {
				body = body[1:] // the response header's tags: none
			}
			if m.ReadFrom(body) != nil {
				return s
			}
			if m.ErrorMessage != nil {
				s.refusal = *m.ErrorMessage
			}
			if m.SessionLifetimeMillis > 0 {
				s.ends = c.last.Add(time.Duration(m.SessionLifetimeMillis) * time.Millisecond)
			}
		}
	}
	return s
}

// frames splits the bytes of one direction into frames, without an incomplete last one.
func frames(b []byte) (all [][]byte) {
	for len(b) >= 4 {
		n := int(binary.BigEndian.Uint32(b))
		if n < 0 || len(b)-4 < n {
			break
		}
		all = append(all, b[4:4+n])
		b = b[4+n:]
	}
	return all
}

// Sarama returns the configuration of Oncegate's own connections, without SASL.
func (c Config) Sarama() *sarama.Config {
	cfg := sarama.NewConfig()
	cfg.ClientID = c.ClientID
	cfg.Version = sarama.V2_8_0_0 // has the newest SASL requests; sarama takes older ones if the broker needs them
	cfg.Net.DialTimeout = c.DialTimeout
	cfg.Net.ReadTimeout = c.DialTimeout
	cfg.Net.WriteTimeout = c.DialTimeout
	cfg.Net.Proxy.Enable = true
	return cfg
}

func init() {
	// sarama collects metrics for every request, and Oncegate doesn't use them.
	metrics.UseNilMetrics = true
}
