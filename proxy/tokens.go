package proxy

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
)

// tokens follows the frames after a SaslHandshake of version 0. Clients from before Kafka 1.0
// send it, and some later ones. SASL tokens then come in frames of their own, without a Kafka
// header. Oncegate must not read a token as a request. Brokers learn from their SASL library
// which token is the last. Here it follows from the mechanism.
type tokens struct {
	mechanism string
	taken     int  // number of tokens that have come
	done      bool // the last one has come
}

// Mechanisms whose number of tokens is known.
const (
	mechanismPlain  = "PLAIN"
	mechanismOAuth  = "OAUTHBEARER"
	mechanismGSSAPI = "GSSAPI"
	prefixScram     = "SCRAM-"
)

func newTokens(mechanism string) (*tokens, error) {
	switch {
	case mechanism == mechanismPlain, mechanism == mechanismOAuth, mechanism == mechanismGSSAPI, strings.HasPrefix(mechanism, prefixScram):
		return &tokens{mechanism: mechanism}, nil
	}
	return nil, &frame.Error{Reason: fmt.Sprintf("SaslHandshake v0 for %q is not supported; use a client that sends version 1 (Kafka 1.0 or later)", mechanism)}
}

// due reports whether a frame of size bytes is a token. With size −1, it reports whether a
// token may be next.
func (t *tokens) due(size int) bool {
	if t.mechanism == mechanismOAuth && t.taken == 1 {
		// After an error the client answers with one byte (RFC 7628). No request is that
		// short.
		return size == 1 || size < 0
	}
	return !t.done
}

// take records that a token has come, and reports whether the broker will answer it.
func (t *tokens) take(token []byte) (answered bool) {
	t.taken++
	switch {
	case t.mechanism == mechanismPlain, t.mechanism == mechanismOAuth:
		t.done = true
	case t.mechanism == mechanismGSSAPI:
		// The client sends its ticket. If the broker has to prove itself too, the client then
		// sends an empty token. Last, it chooses one of the security layers that the broker
		// offers. Only this last token is wrapped, and it gets no answer (RFC 4752).
		t.done = wire.IsWrapped(token)
		return !t.done
	default: // SCRAM: the client's first message and its final one
		t.done = t.taken == 2
	}
	return true
}

// expectTokens prepares the session for the tokens after a SaslHandshake of version 0.
func (s *requests) expectTokens(mechanism string) (err error) {
	if s.tokens, err = newTokens(mechanism); err != nil {
		return err
	}
	s.in.Short = s.tokensDue
	return nil
}

func (s *requests) tokensDue() bool { return s.tokens != nil && s.tokens.due(-1) }

// largestToken is the size of the largest token that brokers accept
// (sasl.server.max.receive.size), in bytes.
const largestToken = 512 << 10

// routeToken forwards a token, or handles it if the client logs in to Oncegate.
func (s *requests) routeToken(request []byte) error {
	answered := s.tokens.take(request[frame.LengthPrefix:])
	if s.login != nil {
		return s.logInRaw(request[frame.LengthPrefix:])
	}
	s.identify(request[frame.LengthPrefix:])
	if !answered {
		s.forward(nil, request)
		return nil
	}
	p := s.newPending(&wire.RequestHeader{})
	p.reply = replyToken
	s.forward(p, request)
	return nil
}

// tokenAwaited reports whether the next answer from upstream is a token.
func (s *answers) tokenAwaited() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pending.size > 0 && s.pending.at(0).reply == replyToken
}

// userOf returns the user whom a token names, "" if it names none that Oncegate can read. Only
// the broker can tell whether the client is that user.
func userOf(mechanism string, token []byte) string {
	switch {
	case mechanism == mechanismPlain: // authorization id, user and password (RFC 4616)
		if parts := bytes.Split(token, []byte{0}); len(parts) == 3 {
			return string(parts[1])
		}
	case mechanism == mechanismOAuth: // n,,^Aauth=Bearer token^A^A (RFC 7628)
		// The client may add other keys, with any values. If it names a key twice, Kafka takes
		// the last one.
		user := ""
		for _, pair := range strings.Split(string(token), "\x01") {
			if bearer, ok := strings.CutPrefix(pair, "auth=Bearer "); ok {
				user = subjectOf(bearer)
			}
		}
		return user
	case strings.HasPrefix(mechanism, prefixScram): // n,,n=user,r=nonce (RFC 5802)
		for _, attribute := range strings.Split(string(token), ",") {
			if user, ok := strings.CutPrefix(attribute, "n="); ok {
				return user
			}
		}
	}
	return ""
}

// subjectOf returns issuer and subject of a JSON web token (RFC 7519), "" if it is something
// else.
func subjectOf(token string) string {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return ""
	}
	claims, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(parts[1], "="))
	var who struct{ Iss, Sub string }
	if err != nil || json.Unmarshal(claims, &who) != nil || who.Sub == "" {
		return ""
	}
	return who.Iss + " " + who.Sub
}
