package sasl

import (
	"github.com/xdg-go/scram"
	"github.com/xdg-go/stringprep"
)

// scramClient lets sarama use SCRAM (RFC 5802).
type scramClient struct {
	hash      scram.HashGeneratorFcn
	normalise bool
	*scram.ClientConversation
}

func (s *scramClient) Begin(user, password, authz string) error {
	if s.normalise {
		user, password = normalised(user), normalised(password)
	}
	client, err := s.hash.NewClientUnprepped(user, password, authz)
	if err != nil {
		return err
	}
	s.ClientConversation = client.NewConversation()
	return nil
}

// normalised returns text after SASLprep (RFC 4013), or as it is if SASLprep does not take it.
func normalised(text string) string {
	if prepared, err := stringprep.SASLprep.Prepare(text); err == nil {
		return prepared
	}
	return text
}

// HasTwoForms reports whether a broker may know the user or password in another form. SCRAM's
// standard normalises both, so that ² becomes 2. Kafka and its own clients don't, so the form as
// given comes first. But the password may have been stored by a tool that follows the standard.
func (a *Authenticator) HasTwoForms() bool {
	if a.cfg.Mechanism != ScramSHA256 && a.cfg.Mechanism != ScramSHA512 || a.cfg.Password == nil {
		return false
	}
	password, _ := a.cfg.Password()
	return normalised(password) != password || normalised(a.cfg.User) != a.cfg.User
}
