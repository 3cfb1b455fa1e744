package login

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// passOn inspects a SaslHandshake or SaslAuthenticate request that is forwarded to the broker.
func (l *Login) passOn(h *wire.RequestHeader, request []byte) (err error) {
	l.client.LogsInItself()
	if h.Key == int16(kmsg.SASLAuthenticate) {
		if token, err := saslToken(h, request); err == nil {
			l.identify(token)
		}
		return nil
	}
	l.mechanism, err = handshakeMechanism(h, request)
	if h.Version > 0 {
		return nil // the broker judges the request
	}
	if err != nil {
		return err
	}
	return l.expectTokens(l.mechanism)
}

// identify reads the client's user from a forwarded SASL token. Only the first user counts: if the
// broker refuses the login, it closes the connection, and a later login must be for the same user
// (KIP-368).
func (l *Login) identify(token []byte) {
	if l.identified || len(token) > maxTokenSize { // the broker will refuse it
		return
	}
	if user := wire.UserOf(l.mechanism, token); user != "" {
		l.identified = true
		// The name is shortened, since Oncegate keeps it even if the broker knows no such user.
		l.client.SetUser(string(Shorten([]byte(user))))
	}
}

// refuseUnexpected returns the response to a SASL request that is neither needed nor forwarded. A
// broker responds in the same way on a listener without SASL, or after a login.
func (l *Login) refuseUnexpected(h *wire.RequestHeader) kmsg.Response {
	if l.cfg.Credentials == nil && l.cfg.unexpected.Allow(time.Now()) {
		notice.UnexpectedLogin.Log(l.client.Log())
	}
	return refusal(h, wire.IllegalSASLState, "refused by Oncegate, not by the broker: SASL is not expected here")
}
