package dial

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"
)

// explainConnect turns the error of a TCP dial into an Error.
func (d *Dialer) explainConnect(addr string, err error) error {
	e := &Error{Addr: addr, Step: StepConnect, Err: Reason(err)}
	var dns *net.DNSError
	switch {
	case errors.As(err, &dns) && dns.IsNotFound:
		e.Step, e.Advice = StepResolve, "check the name in UPSTREAM_BROKERS, or in the broker's advertised.listeners"
	case errors.As(err, &dns):
		e.Step, e.Advice = StepResolve, "check this machine's name server"
	case errors.Is(err, context.Canceled):
	case TimedOut(err):
		e.Advice = fmt.Sprintf("no answer within UPSTREAM_DIAL_TIMEOUT=%v: check routes, firewalls and network policies", d.cfg.DialTimeout)
	case errors.Is(err, syscall.ECONNREFUSED):
		e.Advice = "nothing listens there: check the port, and whether the broker runs"
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTUNREACH):
		e.Advice = "no route: check the address, routes and network policies"
	}
	return e
}

// explainTLS turns the error of a TLS handshake into an Error.
func (d *Dialer) explainTLS(addr string, err error) error {
	e := &Error{Addr: addr, Step: StepTLS, Err: Reason(err)}
	var (
		unknown   x509.UnknownAuthorityError
		host      x509.HostnameError
		invalid   x509.CertificateInvalidError
		notRecord tls.RecordHeaderError
	)
	switch {
	case errors.As(err, &unknown):
		e.Advice = "if the broker's certificate comes from a private CA, set UPSTREAM_TLS_CA_FILE to that CA's certificate"
	case errors.As(err, &host) && len(host.Certificate.DNSNames)+len(host.Certificate.IPAddresses) == 0:
		e.Advice = "the certificate has no subject alternative name: issue one that has the broker's, or set UPSTREAM_TLS_VERIFY=chain"
	case errors.As(err, &host):
		e.Advice = "connect by a name that is in the certificate, or set UPSTREAM_TLS_SERVER_NAME to one"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		// The text doesn't contain the current time, so that it is the same each time.
		e.Err = errors.New("the certificate has expired or is not valid yet")
		if invalid.Cert != nil {
			e.Err = fmt.Errorf("the certificate has expired or is not valid yet: it is valid from %s to %s", invalid.Cert.NotBefore.UTC().Format(time.RFC3339), invalid.Cert.NotAfter.UTC().Format(time.RFC3339))
		}
		e.Advice = "renew the broker's certificate, or correct this machine's clock"
	case errors.As(err, &notRecord):
		e.Advice = "the port does not speak TLS: use the broker's TLS port, or UPSTREAM_TLS=off"
	case TimedOut(err):
		e.Advice = fmt.Sprintf("no answer within UPSTREAM_DIAL_TIMEOUT=%v: use the broker's TLS port, or UPSTREAM_TLS=off", d.cfg.DialTimeout)
	case Closed(err):
		e.Advice = "the broker closed the connection: use its TLS port, or UPSTREAM_TLS=off"
	default:
		e.Advice = adviceOnAlert(err)
	}
	return e
}

// adviceOnAlert returns what to do about a TLS alert (RFC 8446, section 6) from a broker. With
// TLS 1.3, a refused client certificate shows only at the first read. crypto/tls doesn't
// export the alert's type, so it is recognised by its text.
func adviceOnAlert(err error) string {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "remote error" {
		return ""
	}
	switch op.Err.Error() {
	case "tls: certificate required", "tls: handshake failure":
		return "the broker may want a client certificate: set UPSTREAM_TLS_CERT_FILE and UPSTREAM_TLS_KEY_FILE"
	case "tls: protocol version not supported":
		return "the broker supports no TLS version that UPSTREAM_TLS_MIN_VERSION allows"
	}
	if strings.Contains(op.Err.Error(), "certificate") {
		return "the broker refuses the client certificate: check UPSTREAM_TLS_CERT_FILE against the broker's truststore"
	}
	return ""
}

// Reason returns err without the details that package net adds. The address is named already,
// and a local port would make every repetition look new.
func Reason(err error) error {
	var dns *net.DNSError
	var op *net.OpError
	switch {
	case errors.As(err, &dns) && dns.IsNotFound:
		return errors.New("no such host")
	case errors.As(err, &dns) && dns.IsTimeout:
		return errors.New("the name server does not answer")
	case errors.As(err, &dns):
		return errors.New("the name server reports an error")
	case TimedOut(err):
		return os.ErrDeadlineExceeded
	case errors.As(err, &op):
		return op.Err
	}
	return err
}

// TimedOut reports whether a deadline has passed.
func TimedOut(err error) bool {
	var t interface{ Timeout() bool }
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &t) && t.Timeout()
}

// Closed reports whether the connection has ended.
func Closed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// ExplainRequest turns the error of the first request into an Error.
func (d *Dialer) ExplainRequest(addr string, err error) error {
	e := &Error{Addr: addr, Step: StepRequest, Err: Reason(err)}
	switch {
	case errors.Is(err, errTLSAlert):
		e.Err = errTLSAlert
		e.Advice = "the port speaks TLS: set UPSTREAM_TLS=on, or use the broker's plaintext port"
	case Closed(err):
		e.Err = errors.New("the broker accepts the connection and closes it")
		e.Advice = "the port may need TLS (UPSTREAM_TLS=on), or may not be Kafka's"
		if d.cfg.TLS != nil {
			e.Advice = "the broker may want a client certificate (UPSTREAM_TLS_CERT_FILE), or the port may not be Kafka's"
		}
	case TimedOut(err):
		e.Err = errors.New("the broker accepts the connection and does not answer")
		e.Advice = "check whether it hangs, and whether the port speaks Kafka"
	default:
		e.Advice = adviceOnAlert(err)
	}
	return e
}
