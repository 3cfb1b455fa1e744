package telemetry

import (
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/report/counts"
)

// This file says what the page does with each kind of notice: how bad it is, which others have the same cause,
// and when it ends.

// Level says how bad something is.
type Level string

// The levels. A notice is never Protected, and a verdict is never Info.
const (
	WritesFail   Level = "writes_fail"
	MayBeLost    Level = "may_be_lost"
	NotProtected Level = "not_protected"
	Protected    Level = "protected"
	Info         Level = "info"
)

// rank is lower for a worse level.
func (l Level) rank() int {
	return slices.Index([]Level{WritesFail, MayBeLost, NotProtected, Protected, Info}, l)
}

// cause names what several kinds of notices have in common. The page shows them as one notice.
type cause string

const (
	ofKafka       cause = "Kafka"
	ofStore       cause = "store"
	ofDeadLetters cause = "dead letters"
	ofAcks0       cause = "acks=0"
	ofOldProtocol cause = "old protocol"
	ofLostState   cause = "ids only in memory"
	// These are merged only within one rule.
	ofRepeats    cause = "repeats"
	ofMissingIDs cause = "missing ids"
)

const registrySilent = "the ids of a topic's messages can't be read while"

// noticeKind is a row of noticeKinds.
type noticeKind struct {
	begins string // its text begins with this
	level  Level
	cause  cause
	ends   ending // nil if it lasts until Oncegate restarts, or until its source removes it
}

// noticeKinds has the notices that are not simply NotProtected for good. Of those with one cause, the page shows
// the first that is there.
var noticeKinds = []noticeKind{
	{notReadyText, WritesFail, ofKafka, nil},
	{kafkaSilentText, WritesFail, ofKafka, nil},
	{unboundText, WritesFail, ofKafka, nil},
	{leaderLostText, WritesFail, ofKafka, nil},
	{stalledText, WritesFail, ofKafka, nil},
	{rebuildingText, WritesFail, "", nil},
	{"messages with acks=0 were not stored", MayBeLost, "", nil},

	{storeRefusesText, WritesFail, ofStore, nil},
	{storeForwardsText, NotProtected, ofStore, nil},
	{"a client's messages were stored without a check of their ids", NotProtected, ofStore, storeIsUp},
	{"messages were stored without a check of their ids", NotProtected, ofStore, quietFor(time.Minute)},
	{"messages with acks=0 are stored without a check", NotProtected, ofStore, quietFor(time.Minute)},
	{"the window of ids is shorter than IDEMPOTENCY_WINDOW", NotProtected, "", windowIsWhole},

	{"a rule's dead letters can't be written", WritesFail, ofDeadLetters, nil},
	{"a dead-letter topic could not be written", WritesFail, ofDeadLetters, writesSucceed},
	{"a rule's dead-letter topic needs attention", Info, ofDeadLetters, nil},
	{"producers get a retriable error for a topic with a rule", WritesFail, "", writesSucceed},
	{"a batch is refused because it is too large to read", WritesFail, "", either(ruleChanged, writesSucceed)},
	{registrySilent, WritesFail, "", writesSucceed},
	{counts.Exceptions[counts.TooFewReplicas].What, WritesFail, "", writesSucceed},

	{"many messages of a rule have a known id but other content, and are rejected", WritesFail, ofRepeats, either(ruleChanged, writesSucceed)},
	{"many messages of a rule have a known id but other content, and are skipped", MayBeLost, ofRepeats, either(ruleChanged, quietFor(lossShownFor))},
	{"a client sends messages with a known id but other content", MayBeLost, ofRepeats, either(ruleChanged, quietFor(lossShownFor))},
	{"many messages of a rule have a known id but other content, and enforce would not", NotProtected, ofRepeats, either(ruleChanged, ruleIsEnforced)},
	{"a rule with observe has seen repeats", NotProtected, ofRepeats, either(ruleChanged, ruleIsEnforced)},
	{"no message has a part that a rule names with compare=", NotProtected, "", either(ruleChanged, quietFor(time.Minute))},
	{"a message counts as a repeat, but has a header", MayBeLost, "", either(ruleChanged, quietFor(lossShownFor))},
	{counts.Exceptions[counts.Deleted].What, MayBeLost, "", quietFor(lossShownFor)},

	{"most messages of a rule have no id, so the rule rejects", WritesFail, ofMissingIDs, either(ruleChanged, writesSucceed)},
	{"most messages of a rule have no id, so the rule does not", NotProtected, ofMissingIDs, either(ruleChanged, ruleFindsIDs)},
	{"a topic's rule is not applied to messages that have no id", NotProtected, ofMissingIDs, either(ruleChanged, isQuiet)},

	{"a client is not protected: it wants no answer", NotProtected, ofAcks0, clientChanged},
	{"a topic's rule is not applied to a client that wants no answer", NotProtected, ofAcks0, either(ruleChanged, isQuiet)},
	{"a rule protects a client with acks=0 only in part", NotProtected, ofAcks0, either(ruleChanged, isQuiet)},
	{"a topic's rule rejects all messages of a client that sends Produce v0", WritesFail, ofOldProtocol, either(ruleChanged, writesSucceed)},
	{"a client is not protected: it sends Produce v0", NotProtected, ofOldProtocol, clientChanged},
	{"a topic's rule is not applied to a client that sends Produce v0", NotProtected, ofOldProtocol, either(ruleChanged, clientChanged)},
	{"a client is not protected", NotProtected, "", clientChanged},

	{"a topic has earlier messages whose ids", NotProtected, ofLostState, either(hasNoRule, windowIsWhole)},
	{"a repeat of an idempotent producer was skipped", NotProtected, ofLostState, nil},
	{"ids were forgotten before", NotProtected, "", windowIsWhole},
	{"a topic's rule is not enforced", NotProtected, "", ruleChanged},
	{"a topic's rule is not applied", NotProtected, "", either(ruleChanged, isQuiet)},
	{"a client sends other values under record keys", NotProtected, "", ruleChanged},
	{"can't find out whether a topic with a rule", MayBeLost, "", ruleChanged},
	{"can't find out whether a topic is compacted, and can't read it", MayBeLost, "", nil},
	{"a repeat is stored again", NotProtected, "", isQuiet},
	{"a repeat on a compacted topic is stored again", NotProtected, "", isQuiet},
	{"a retry is stored again", NotProtected, "", isQuiet},
	{"a retry may be stored twice", NotProtected, "", isQuiet},
	{"Oncegate has forgotten some unacknowledged batches", NotProtected, "", isQuiet},
	{"STATE_DIR lacks some of what Oncegate knows", NotProtected, "", isQuiet},
	{counts.Exceptions[counts.OtherPartition].What, NotProtected, "", retriesAreCovered},
	{counts.Exceptions[counts.OtherClient].What, NotProtected, "", retriesAreCovered},
	{counts.Exceptions[counts.NewerValue].What, NotProtected, "", retriesAreCovered},
	{counts.Exceptions[counts.TooLate].What, NotProtected, "", retriesAreCovered},
	{counts.Exceptions[counts.StoppedWaiting].What, NotProtected, "", retriesAreCovered},
	{counts.Exceptions[counts.Resent].What, NotProtected, "", retriesAreCovered},
	{counts.Exceptions[counts.Unreadable].What, NotProtected, "", retriesAreCovered},

	{counts.SlowReplicaText, Info, "", isQuiet},
	{counts.Exceptions[counts.Overtaken].What, Info, "", isQuiet},
	{"the shared store is nearly full", Info, "", storeHasRoom},
	{"a client is slow", Info, "", isQuiet},
	{"a client sends faster", Info, "", isQuiet},
}

// kindOf returns the kind of a notice, and its index in noticeKinds. Other notices come last.
func kindOf(what string) (noticeKind, int) {
	i := slices.IndexFunc(noticeKinds, func(k noticeKind) bool { return strings.HasPrefix(what, k.begins) })
	if i < 0 {
		return noticeKind{level: NotProtected}, len(noticeKinds)
	}
	return noticeKinds[i], i
}
