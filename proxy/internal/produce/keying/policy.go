package keying

import (
	"errors"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/upstream"
)

// This file finds out whether a topic is compacted, and says what that means for its rule.

var errPolicyUnknown = errors.New("the broker does not tell whether the topic is compacted")

// policyOf reports whether a batch's topic is compacted. isKnown is false if the broker refuses to say. It asks once for
// each topic. After a refusal, it asks again only for a rule that needs the answer.
func (s *Step) policyOf(kb *keyed.Batch) (isCompacted, isKnown bool, err error) {
	isCompacted, err = s.cfg.Keys.IsCompacted(kb.TopicID, func() (bool, error) {
		_, wasRefused := s.cfg.unknownPolicies.Load(kb.TopicID)
		if wasRefused && (!needsPolicy(kb) || s.policyRefused[kb.TopicID]) {
			return false, errPolicyUnknown
		}
		return s.askPolicy(kb)
	})
	if err == errPolicyUnknown {
		return false, false, nil
	}
	return isCompacted, err == nil, err
}

// askPolicy asks the broker whether a batch's topic is compacted.
func (s *Step) askPolicy(kb *keyed.Batch) (bool, error) {
	isCompacted, isKnown, err := s.ask.ViewLog(kb.Index).Compacts(s.client.Ctx)
	switch {
	case isKnown:
		s.cfg.unknownPolicies.Delete(kb.TopicID)
		return isCompacted, nil
	case err != nil && !upstream.IsFinal(err):
		return false, err
	}
	s.cfg.unknownPolicies.Store(kb.TopicID, nil)
	return false, errPolicyUnknown
}

// needsPolicy reports whether a batch's rule may be used only on a topic that is known not to be compacted. That is a rule
// by record key. A rule by content is enforced as the user has asked.
func needsPolicy(kb *keyed.Batch) bool {
	return kb.Identity.SkipsCompacted() && kb.Rule.By != records.ByContent
}

// checkPolicy reports whether a batch's rule suits its topic's cleanup.policy. If not, it gives a notice.
func (s *Step) checkPolicy(p *step.Request, kb *keyed.Batch) (suitsTopic bool, err error) {
	if !kb.Identity.SkipsCompacted() {
		return true, nil
	}
	isCompacted, isKnown, err := s.policyOf(kb)
	switch {
	case err != nil:
		return false, err
	case isCompacted:
		s.report.skipBatch(p, kb.Index, topicIsCompacted)
		return false, nil
	case isKnown:
		return true, nil
	case !needsPolicy(kb):
		s.client.Notice(notices.Notice{
			What:   "can't find out whether a topic with a rule by content is compacted; if it is, a value that is meant to replace a newer one may be skipped",
			Remedy: "give the user that the brokers see DESCRIBE_CONFIGS on the topic and restart Oncegate, or use header:NAME in the rule",
			Topic:  kb.Topic,
		})
		return true, nil
	case s.login.IsPassthrough(): // the client could write without Oncegate, so it must not get errors now
		s.policyRefused.add(kb.TopicID)
		s.report.skipBatch(p, kb.Index, ruleNeedsPolicy)
		return false, nil
	}
	s.client.Notice(notices.Notice{
		What:   "producers get a retriable error for a topic with a rule; Oncegate's user needs DESCRIBE_CONFIGS on the topic",
		Remedy: "give it that right, or use header:NAME in the rule", Topic: kb.Topic, Severe: true,
	})
	return false, errPolicyUnknown
}

// noticeUnknownPolicy gives a notice if Oncegate does not know whether a batch's topic is compacted, unless checkPolicy has
// given one. It is called when repeats are skipped.
func (rep *reporter) noticeUnknownPolicy(kb *keyed.Batch) {
	if _, isUnknown := rep.cfg.unknownPolicies.Load(kb.TopicID); isUnknown && !kb.Identity.SkipsCompacted() {
		rep.client.Notice(notices.Notice{
			What:   "can't find out whether a topic with a rule is compacted; if it is, a program that sends old messages again can leave an old value last",
			Remedy: "if the topic is compacted, give the user that the brokers see DESCRIBE_CONFIGS on it, and restart Oncegate",
			Topic:  kb.Topic,
		})
	}
}
