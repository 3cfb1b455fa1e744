package login

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/credentials"
	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
)

// local is the login of a client whose user has to be in LISTEN_SASL_FILE. Until it is done,
// the client may only ask for api versions.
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
	// A broker also closes the connection without an answer.
	return nil, &frame.Error{Reason: fmt.Sprintf("%s came before authentication (ILLEGAL_SASL_STATE): LISTEN_SASL_FILE is set, so clients need security.protocol=SASL_PLAINTEXT or SASL_SSL", kmsg.NameForKey(h.Key))}
}

func (l *Login) logInHandshake(h *wire.RequestHeader, request []byte) (kmsg.Response, error) {
	mechanism, err := handshakeMechanism(h, request)
	if err != nil {
		return nil, err
	}
	of := l.local
	if of.exchange != nil {
		return l.refuse(h, wire.IllegalSASLState, "a second SaslHandshake")
	}
	r := kmsg.NewPtrSASLHandshakeResponse()
	r.Version, r.SupportedMechanisms = h.Version, of.users.Mechanisms()
	if of.exchange = of.users.Start(mechanism, l.host); of.exchange == nil {
		r.ErrorCode = wire.UnsupportedSASLMechanism
		return r, &frame.Error{Reason: fmt.Sprintf("the client asks for SASL mechanism %q, but the users of LISTEN_SASL_FILE can only use %v", mechanism, r.SupportedMechanisms)}
	}
	of.mechanism = mechanism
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
	answer, err := l.step(token)
	if err != nil {
		return l.refuse(h, wire.SASLAuthenticationFailed, err.Error())
	}
	r := kmsg.NewPtrSASLAuthenticateResponse()
	// A lifetime of 0 means that the authentication does not end.
	r.Version, r.SASLAuthBytes = h.Version, answer
	return r, nil
}

// step handles a token. The login is done once the last token is right.
func (l *Login) step(token []byte) (answer []byte, err error) {
	answer, done, err := l.local.exchange.Step(token)
	if done {
		user := l.local.exchange.User()
		l.End()
		l.local = nil
		l.client.SetUser(user)
		l.client.Log().Debug("a client has logged in", zap.String("user", user))
	}
	return answer, err
}

// refuse refuses a client that may not log in, and ends its session. If h is not nil, the
// client gets an answer first.
func (l *Login) refuse(h *wire.RequestHeader, code int16, why string) (answer kmsg.Response, err error) {
	user := ""
	if e := l.local.exchange; e != nil {
		user = e.User()
	}
	l.client.Log().Warn("refused a client: "+why, zap.String("user", user), zap.String("mechanism", l.local.mechanism), zap.String("by", "LISTEN_SASL_FILE"))
	timer := time.NewTimer(RefusalDelay + l.cfg.Jitter(RefusalDelay))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-l.ctx.Done():
		return nil, l.ctx.Err()
	}
	if h != nil {
		answer = refusal(h, code, "refused by Oncegate, not by the broker: "+why)
	}
	return answer, ErrRefused
}
