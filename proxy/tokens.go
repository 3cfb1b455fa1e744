package proxy

import (
	"fmt"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
)

// expectTokens prepares the session for the tokens after a SaslHandshake of version 0.
func (s *requests) expectTokens(mechanism string) error {
	if s.tokens = wire.NewTokens(mechanism); s.tokens == nil {
		return &frame.Error{Reason: fmt.Sprintf("SaslHandshake v0 for %q is not supported; use a client that sends version 1 (Kafka 1.0 or later)", mechanism)}
	}
	s.in.Short = s.tokensDue
	return nil
}

func (s *requests) tokensDue() bool { return s.tokens != nil && s.tokens.Due(-1) }

// largestToken is the size of the largest token that brokers accept
// (sasl.server.max.receive.size), in bytes.
const largestToken = 512 << 10

// routeToken forwards a token, or handles it if the client logs in to Oncegate.
func (s *requests) routeToken(request []byte) error {
	answered := s.tokens.Take(request[frame.LengthPrefix:])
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
