package login

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

func isSASL(key int16) bool {
	return key == int16(kmsg.SASLHandshake) || key == int16(kmsg.SASLAuthenticate)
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

// refusal returns an error response to a SASL request.
func refusal(h *wire.RequestHeader, code int16, why string) kmsg.Response {
	if h.Key == int16(kmsg.SASLHandshake) {
		r := kmsg.NewPtrSASLHandshakeResponse()
		r.Version, r.ErrorCode = h.Version, code
		return r
	}
	r := kmsg.NewPtrSASLAuthenticateResponse()
	r.Version, r.ErrorCode, r.ErrorMessage = h.Version, code, &why
	return r
}
