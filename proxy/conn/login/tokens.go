package login

import (
	"fmt"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// After a SaslHandshake of version 0, tokens come without a Kafka header.

// expectTokens prepares for the tokens of a mechanism.
func (l *Login) expectTokens(mechanism string) error {
	l.tokens = wire.NewTokens(mechanism)
	if l.tokens == nil {
		return &frame.Error{Reason: fmt.Sprintf("SaslHandshake v0 for %q is not supported; use a client that sends version 1 (Kafka 1.0 or later)", mechanism)}
	}
	return nil
}

// IsToken reports whether the next frame is a token. size is −1 if it is not known yet.
func (l *Login) IsToken(size int) bool { return l.tokens != nil && l.tokens.Due(size) }

// maxTokenSize is the size of the largest token that brokers accept
// (sasl.server.max.receive.size), in bytes.
const maxTokenSize = 512 << 10

// Way says who answers a token.
type Way uint8

const (
	Answered   Way = iota // Oncegate answers it
	Awaited               // it goes to the broker, which answers it
	Unanswered            // it goes to the broker, which sends nothing back
)

// Token handles a token that came without a Kafka header. The protocol has no error response for such a
// token, so Oncegate closes the connection instead.
func (l *Login) Token(token []byte) (way Way, resp []byte, err error) {
	awaited := l.tokens.Take(token)
	if l.local != nil {
		resp, err = l.step(token)
		if err != nil {
			_, err = l.refuse(nil, wire.SASLAuthenticationFailed, err.Error())
		}
		return Answered, resp, err
	}
	l.identify(token)
	if awaited {
		return Awaited, nil, nil
	}
	return Unanswered, nil, nil
}
