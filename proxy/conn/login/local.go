package login

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/credentials"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// local is the state of a client's login to Oncegate, with a user from LISTEN_SASL_FILE. Until the
// login is complete, the client may send no other request than ApiVersions.
type local struct {
	users     *credentials.Users
	mechanism string
	exchange  *credentials.Exchange // nil before the handshake
	limit     *time.Timer           // ends the session if the login takes too long
}

// RefusalDelay slows down guessing of passwords. A broker waits as long
// (connection.failed.authentication.delay.ms).
const RefusalDelay = 100 * time.Millisecond

// logIn handles a request of a client that has not logged in yet.
func (l *Login) logIn(h *wire.RequestHeader, request []byte) (kmsg.Response, error) {
	switch kmsg.Key(h.Key) {
	case kmsg.SASLHandshake:
		return l.logInHandshake(h, request)
	case kmsg.SASLAuthenticate:
		return l.logInAuthenticate(h, request)
	}
	// A broker also closes the connection without a response.
	return nil, &frame.Error{Reason: fmt.Sprintf("%s came before authentication (ILLEGAL_SASL_STATE): LISTEN_SASL_FILE is set, so clients need security.protocol=SASL_PLAINTEXT or SASL_SSL", kmsg.NameForKey(h.Key))}
}

func (l *Login) logInHandshake(h *wire.RequestHeader, request []byte) (kmsg.Response, error) {
	mechanism, err := handshakeMechanism(h, request)
	if err != nil {
		return nil, err
	}
	state := l.local
	if state.exchange != nil {
		return l.refuse(h, wire.IllegalSASLState, "a second SaslHandshake")
	}
	r := kmsg.NewPtrSASLHandshakeResponse()
	r.Version, r.SupportedMechanisms = h.Version, state.users.Mechanisms()
	state.exchange = state.users.Start(mechanism, l.host)
	if state.exchange == nil {
		r.ErrorCode = wire.UnsupportedSASLMechanism
		return r, &frame.Error{Reason: fmt.Sprintf("the client asks for SASL mechanism %q, but the users of LISTEN_SASL_FILE can only use %v", mechanism, r.SupportedMechanisms)}
	}
	state.mechanism = mechanism
	if h.Version == 0 {
		if err := l.expectTokens(mechanism); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (l *Login) logInAuthenticate(h *wire.RequestHeader, request []byte) (kmsg.Response, error) {
	token, err := saslToken(h, request)
	if err != nil {
		return nil, err
	}
	if l.local.exchange == nil {
		return l.refuse(h, wire.IllegalSASLState, "SaslAuthenticate without a SaslHandshake")
	}
	resp, err := l.step(token)
	if err != nil {
		return l.refuse(h, wire.SASLAuthenticationFailed, err.Error())
	}
	r := kmsg.NewPtrSASLAuthenticateResponse()
	// A lifetime of 0 means that the authentication does not end.
	r.Version, r.SASLAuthBytes = h.Version, resp
	return r, nil
}

// step handles one SASL token, and returns the token for the client. After the last correct token, the
// client is logged in.
func (l *Login) step(token []byte) (resp []byte, err error) {
	resp, done, err := l.local.exchange.Step(token)
	if done {
		user := l.local.exchange.User()
		l.End()
		l.local = nil
		l.client.SetUser(user)
		l.client.Log().Debug("a client has logged in", zap.String("user", user))
	}
	return resp, err
}

// refuse refuses a client that may not log in, and ends its session. If h is not nil, the
// client gets a response first.
func (l *Login) refuse(h *wire.RequestHeader, code int16, why string) (resp kmsg.Response, err error) {
	user := ""
	if e := l.local.exchange; e != nil {
		user = e.User()
	}
	notice.LoginRefused.LogWith(l.client.Log(), why, zap.String("user", user), zap.String("mechanism", l.local.mechanism), zap.String("by", "LISTEN_SASL_FILE"))
	timer := time.NewTimer(RefusalDelay + l.cfg.Jitter(RefusalDelay))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-l.ctx.Done():
		return nil, l.ctx.Err()
	}
	if h != nil {
		resp = refusal(h, code, "refused by Oncegate, not by the broker: "+why)
	}
	return resp, ErrRefused
}
