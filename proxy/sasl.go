package proxy

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
)

// There are three ways to handle a client's SASL login:
//
//   - If LISTEN_SASL_FILE is set, the client logs in to Oncegate (login.go).
//   - Else, if Oncegate itself logs in to the brokers, the client's login is refused.
//   - Else it is forwarded, and the client logs in to the broker.

const (
	codeUnsupportedMechanism = 33
	codeIllegalSASLState     = 34
	codeAuthenticationFailed = 58
)

func isSASL(key int16) bool {
	return key == int16(kmsg.SASLHandshake) || key == int16(kmsg.SASLAuthenticate)
}

// routeSASL decides on a SaslHandshake or SaslAuthenticate request. passes reports whether it
// is forwarded to the broker.
func (s *requests) routeSASL(h *wire.RequestHeader, request []byte) (passes bool, err error) {
	if s.proxy.cfg.Credentials != nil || s.proxy.cfg.Dialer.Authenticates() {
		// A broker answers the same on a listener without SASL, or after a login.
		if s.proxy.cfg.Credentials == nil && s.proxy.needlessLogged.CompareAndSwap(false, true) {
			s.log().Warn("refused a client's SASL login, because Oncegate itself logs in to the brokers (UPSTREAM_SASL_MECHANISM): use security.protocol=PLAINTEXT or SSL in clients, or set LISTEN_SASL_FILE")
		}
		s.answerSASL(h, codeIllegalSASLState, "refused by Oncegate, not by the broker: SASL is not expected here")
		return false, nil
	}
	s.saslSeen.Store(true)
	if h.Key == int16(kmsg.SASLAuthenticate) {
		if token, err := saslToken(h, request); err == nil {
			s.identify(token)
		}
		return true, nil
	}
	if s.mechanism, err = handshakeMechanism(h, request); h.Version > 0 {
		return true, nil
	}
	if err == nil {
		err = s.expectTokens(s.mechanism)
	}
	return err == nil, err
}

// identify learns from a SASL token that is passed on which user the client is. The first user
// that the client names counts: if the broker refuses the login, it closes the connection, and
// a later login must be for the same user (KIP-368).
func (s *requests) identify(token []byte) {
	if s.identified || len(token) > largestToken { // the broker will refuse it
		return
	}
	user := wire.UserOf(s.mechanism, token)
	if len(user) > longestClientID {
		user = string(shorten([]byte(user))) // it is remembered, though the broker may not know it
	}
	if user != "" {
		s.identified = true
		s.setUser(user)
	}
}

// saslToken returns the token in a SaslAuthenticate request.
func saslToken(h *wire.RequestHeader, request []byte) ([]byte, error) {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version = h.Version
	if h.Len < 0 || req.ReadFrom(request[frame.LengthPrefix+h.Len:]) != nil {
		return nil, &frame.Error{Reason: fmt.Sprintf("a SaslAuthenticate v%d request can't be read", h.Version)}
	}
	return req.SASLAuthBytes, nil
}

// handshakeMechanism returns the mechanism that a SaslHandshake asks for.
func handshakeMechanism(h *wire.RequestHeader, request []byte) (string, error) {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version = h.Version
	if h.Len < 0 || req.ReadFrom(request[frame.LengthPrefix+h.Len:]) != nil {
		return "", &frame.Error{Reason: fmt.Sprintf("a SaslHandshake v%d request can't be read", h.Version)}
	}
	return req.Mechanism, nil
}

// answerSASL answers a SASL request with an error code.
func (s *requests) answerSASL(h *wire.RequestHeader, code int16, why string) {
	if h.Key == int16(kmsg.SASLHandshake) {
		r := kmsg.NewPtrSASLHandshakeResponse()
		r.Version, r.ErrorCode = h.Version, code
		s.answerWith(h, r)
		return
	}
	r := kmsg.NewPtrSASLAuthenticateResponse()
	r.Version, r.ErrorCode, r.ErrorMessage = h.Version, code, &why
	s.answerWith(h, r)
}

// answerWith queues one of Oncegate's own answers.
func (s *requests) answerWith(h *wire.RequestHeader, r kmsg.Response) {
	p := s.newPending(h)
	p.answer = wire.AppendResponse(append(p.answer[:0], 0, 0, 0, 0), h.CorrelationID, r)
	frame.SetLength(p.answer)
	s.enqueueAnswered(p)
}

// confirmLogin makes sure that the client has logged in to the broker, if clients do that
// themselves. It sends an empty Produce request, which the broker answers only after a login.
// A client that has not logged in must not hold up the batches of others.
func (s *requests) confirmLogin() error {
	if s.loginConfirmed || !s.proxy.cfg.Cluster.Guarded() {
		return nil
	}
	nothing := kmsg.NewPtrProduceRequest()
	nothing.Version, nothing.Acks, nothing.TimeoutMillis = s.produce.Header.Version, -1, raisedTimeout
	_, err := s.question(nothing)
	s.loginConfirmed = err == nil
	return err
}

// AuthenticatesClients reports whether clients have to log in to Oncegate.
func (p *Proxy) AuthenticatesClients() bool { return p.cfg.Credentials != nil }
