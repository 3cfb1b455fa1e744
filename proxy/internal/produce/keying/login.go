package keying

import (
	"errors"
	"slices"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/passthrough"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// This file connects the step with ownlogin, which knows what a client's own login can do.

// admit reports whether the keys of batch i are looked at.
func admit(s *Step, p *step.Request, i int, rule *keyed.Rule) (bool, error) {
	err := s.login.Admit(i, rule)
	switch err {
	case passthrough.ErrNoLogin:
	case passthrough.ErrNoTopicIDs:
		s.Groups().skip(p, i, keysNeedTopicIDs)
	case passthrough.ErrUntold:
		s.Groups().skip(p, i, keysNeedThePolicy)
	case nil:
		if p.Group != nil {
			return s.login.MayJoin(i, p.Group.Parts, lends(s, &s.view.Partitions[i].Batch))
		}
		return true, nil
	default:
		return false, err
	}
	return false, nil
}

// verify asks for the id of a batch's topic and for the right to write, once for each request and topic.
func verify(s *Step, kb *keyed.Batch) error {
	if slices.Contains(s.askedFor, kb.Topic) {
		return nil
	}
	err := s.ask.Verify(kb.Index)
	if err == nil {
		s.askedFor = append(s.askedFor, kb.Topic)
	}
	return err
}

// refusalOfUnnamed returns the error for batch i, whose topic id the broker has not named. It does not name
// a topic that the client's user may not see.
func refusalOfUnnamed(s *Step, i int) (code int16) {
	if s.login.IsPassthrough() && errors.Is(s.ask.TryWriting(i), ask.Forbidden) {
		return wire.TopicAuthorizationFailed
	}
	return wire.UnknownTopicID
}
