package login

import (
	"fmt"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
)

// After a SaslHandshake of version 0, tokens come without a Kafka header.

// expectTokens prepares for the tokens of a mechanism.
func (l *Login) expectTokens(mechanism string) error {
	if l.tokens = wire.NewTokens(mechanism); l.tokens == nil {
		return &frame.Error{Reason: fmt.Sprintf("SaslHandshake v0 for %q is not supported; use a client that sends version 1 (Kafka 1.0 or later)", mechanism)}
	}
	return nil
}

// IsToken reports whether the next frame is a token. size is −1 if it is not known yet.
func (l *Login) IsToken(size int) bool { return l.tokens != nil && l.tokens.Due(size) }

// largestToken is the size of the largest token that brokers accept
// (sasl.server.max.receive.size), in bytes.
const largestToken = 512 << 10

// Way is what becomes of a token.
type Way uint8

const (
	Answered   Way = iota // Oncegate answers it
	Awaited               // it goes to the broker, which answers it
	Unanswered            // it goes to the broker, which doesn't
)

// Token handles a token. There is no error answer for those: Oncegate closes the connection instead.
func (l *Login) Token(token []byte) (way Way, answer []byte, err error) {
	awaited := l.tokens.Take(token)
	if l.local != nil {
		if answer, err = l.step(token); err != nil {
			_, err = l.refuse(nil, wire.SASLAuthenticationFailed, err.Error())
		}
		return Answered, answer, err
	}
	l.identify(token)
	if awaited {
		return Awaited, nil, nil
	}
	return Unanswered, nil, nil
}
