package simulate

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// With setting.logins, the brokers ask for SASL/PLAIN. The clients' user has all rights. The proxy has
// no credentials, so it can use only the clients' connections.

const (
	mechanism  = "PLAIN"
	plainToken = "\x00app\x00secret"

	codeIllegalSASLState = 34
	codeSASLFailed       = 58
)

// logIn takes the next step on a new connection, after this answer.
func (l *streamLink) logIn(resp kmsg.Response) {
	code := int16(0)
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		code, l.ready = resp.ErrorCode, !l.s.w.plan.setting.logins
		if !l.ready {
			l.send(&kmsg.SASLHandshakeRequest{Mechanism: mechanism}, 1, nil)
		}
	case *kmsg.SASLHandshakeResponse:
		code = resp.ErrorCode
		l.send(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(plainToken)}, 1, nil)
	case *kmsg.SASLAuthenticateResponse:
		code, l.ready = resp.ErrorCode, true
	}
	if code != 0 {
		l.s.w.violate("refused: %s: error %d for %s", l.conn.name, code, kmsg.NameForKey(resp.Key()))
	}
}

// admits reports whether a broker serves a request on this connection. Otherwise it closes it.
func (b *broker) admits(c *conn, req kmsg.Request) bool {
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest, *kmsg.SASLHandshakeRequest:
		return true
	case *kmsg.SASLAuthenticateRequest:
		c.loggedIn = string(req.SASLAuthBytes) == plainToken
		return true
	}
	return c.loggedIn || !b.w.plan.setting.logins
}

// handshake answers a SaslHandshake request. The proxy sends one to find out whether the broker
// asks for SASL.
func (b *broker) handshake(req *kmsg.SASLHandshakeRequest) kmsg.Response {
	r := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	if b.w.plan.setting.logins {
		r.SupportedMechanisms = []string{mechanism}
	} else {
		r.ErrorCode = codeIllegalSASLState
	}
	return r
}

func authenticate(req *kmsg.SASLAuthenticateRequest) kmsg.Response {
	r := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	if string(req.SASLAuthBytes) != plainToken {
		r.ErrorCode = codeSASLFailed
	}
	return r
}
