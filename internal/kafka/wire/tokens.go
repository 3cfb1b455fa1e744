package wire

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strings"
)

// Tokens follows the frames after a SaslHandshake of version 0. Clients from before Kafka 1.0
// send it, and some later ones. SASL tokens then come in frames of their own, without a Kafka
// header. Oncegate must not read a token as a request. Brokers learn from their SASL library
// which token is the last. Here it follows from the mechanism.
type Tokens struct {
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

// NewTokens prepares for the tokens of a mechanism. It returns nil if their number is not known.
func NewTokens(mechanism string) *Tokens {
	switch {
	case mechanism == mechanismPlain, mechanism == mechanismOAuth, mechanism == mechanismGSSAPI, strings.HasPrefix(mechanism, prefixScram):
		return &Tokens{mechanism: mechanism}
	}
	return nil
}

// Due reports whether a frame of size bytes is a token. With size −1, it reports whether a
// token may be next.
func (t *Tokens) Due(size int) bool {
	if t.mechanism == mechanismOAuth && t.taken == 1 {
		// After an error the client answers with one byte (RFC 7628). No request is that
		// short.
		return size == 1 || size < 0
	}
	return !t.done
}

// Take records that a token has come, and reports whether the broker will answer it.
func (t *Tokens) Take(token []byte) (answered bool) {
	t.taken++
	switch {
	case t.mechanism == mechanismPlain, t.mechanism == mechanismOAuth:
		t.done = true
	case t.mechanism == mechanismGSSAPI:
		// The client sends its ticket. If the broker has to prove itself too, the client then
		// sends an empty token. Last, it chooses one of the security layers that the broker
		// offers. Only this last token is wrapped, and it gets no response (RFC 4752).
		t.done = IsWrapped(token)
		return !t.done
	default: // SCRAM: the client's first message and its final one
		t.done = t.taken == 2
	}
	return true
}

// UserOf returns the user whom a token names, "" if it names none that Oncegate can read. Only
// the broker can tell whether the client is that user.
func UserOf(mechanism string, token []byte) string {
	switch {
	case mechanism == mechanismPlain: // authorization id, user and password (RFC 4616)
		if parts := bytes.Split(token, []byte{0}); len(parts) == 3 {
			return string(parts[1])
		}
	case mechanism == mechanismOAuth: // n,,^Aauth=Bearer token^A^A (RFC 7628)
		// The client may add other keys, with any values. If it names a key twice, Kafka takes
		// the last one.
		user := ""
		for pair := range strings.SplitSeq(string(token), "\x01") {
			if bearer, ok := strings.CutPrefix(pair, "auth=Bearer "); ok {
				user = subjectOf(bearer)
			}
		}
		return user
	case strings.HasPrefix(mechanism, prefixScram): // n,,n=user,r=nonce (RFC 5802)
		for attribute := range strings.SplitSeq(string(token), ",") {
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
