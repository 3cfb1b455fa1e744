package login

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// passOn learns from a SaslHandshake or SaslAuthenticate request that goes to the broker.
func (l *Login) passOn(h *wire.RequestHeader, request []byte) (err error) {
	l.client.LogsInItself()
	if h.Key == int16(kmsg.SASLAuthenticate) {
		if token, err := saslToken(h, request); err == nil {
			l.identify(token)
		}
		return nil
	}
	if l.mechanism, err = handshakeMechanism(h, request); h.Version > 0 {
		return nil
	}
	if err != nil {
		return err
	}
	return l.expectTokens(l.mechanism)
}

// identify learns from a SASL token that is passed on which user the client is. The first user
// that the client names counts: if the broker refuses the login, it closes the connection, and
// a later login must be for the same user (KIP-368).
func (l *Login) identify(token []byte) {
	if l.identified || len(token) > largestToken { // the broker will refuse it
		return
	}
	if user := wire.UserOf(l.mechanism, token); user != "" {
		l.identified = true
		l.client.SetUser(string(Shorten([]byte(user)))) // it is remembered, though the broker may not know it
	}
}

// refuseNeedless answers a login that is not passed on. A broker answers the same on a listener
// without SASL, or after a login.
func (l *Login) refuseNeedless(h *wire.RequestHeader) kmsg.Response {
	if l.cfg.Credentials == nil && l.cfg.needless.First() {
		l.client.Log().Warn("refused a client's SASL login, because Oncegate itself logs in to the brokers (UPSTREAM_SASL_MECHANISM): use security.protocol=PLAINTEXT or SSL in clients, or set LISTEN_SASL_FILE")
	}
	return refusal(h, wire.IllegalSASLState, "refused by Oncegate, not by the broker: SASL is not expected here")
}
