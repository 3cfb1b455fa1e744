package produce

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
)

// This file tells the status page of the writes that a client does not even try, because of what Metadata has told it.

// NoteRequest learns from a request other than Produce what kind of client this is. body follows the request's header.
func (s *Pipeline) NoteRequest(key, version int16, body []byte) {
	if s.isBystander.Load() {
		return
	}
	switch kmsg.Key(key) {
	case kmsg.InitProducerID:
		s.isProducer.Store(true)
		s.askedForID.Store(true)
		s.client.Counts().Failures.NoteProducer(counts.Target{Client: s.client.Name(), Host: s.client.Host})
		return
	case kmsg.ApiVersions:
		s.noteLibrary(version, body)
		return
	case kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry:
		return
	case kmsg.Metadata:
		if !asksForAllTopics(version, body) {
			return
		}
	}
	s.isBystander.Store(true)
	s.client.Counts().Failures.NoteBystander(counts.Target{Client: s.client.Name(), Host: s.client.Host})
}

// asksForAllTopics reports whether the topics of a Metadata request are null. In version 0, an empty array stands for that.
func asksForAllTopics(version int16, body []byte) bool {
	const firstFlexible = 9
	null := "\xff\xff\xff\xff"
	switch {
	case version == 0:
		null = "\x00\x00\x00\x00"
	case version >= firstFlexible:
		null = "\x00"
	}
	return len(body) >= len(null) && string(body[:len(null)]) == null
}

// NoteMetadata is called with each Metadata response that the client gets. isCutOff reports whether no client reaches a broker.
// Any goroutine may call it.
func (s *Pipeline) NoteMetadata(r *kmsg.MetadataResponse, isCutOff func(node int32) bool) {
	failures, now := &s.client.Counts().Failures, time.Now()
	lacksLeader := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 || isCutOff(p.Leader) }
	for i := range r.Topics {
		t := &r.Topics[i]
		to := counts.Target{Client: s.client.Name(), Host: s.client.Host}
		if t.Topic != nil {
			to.Topic = *t.Topic
		} else {
			to.Topic = s.client.Topics.Name(nil, t.TopicID)
		}
		code, leader := t.ErrorCode, int32(-1)
		if at := slices.IndexFunc(t.Partitions, lacksLeader); code == wire.None && at >= 0 {
			code, leader = wire.LeaderNotAvailable, t.Partitions[at].Leader
		}
		switch {
		case to.Topic == "" || len(to.Topic) > maxTopicName:
		case code == wire.None:
			failures.Admit(to)
		default:
			to.Topic = strings.Clone(to.Topic) // the name points into the frame's memory
			failures.Bar(to, code, leader, s.interestIn(to.Topic, code), now)
		}
	}
}

// HasJustSucceeded reports whether a write has succeeded within the last seconds. Any goroutine may call it.
func (s *Pipeline) HasJustSucceeded() bool {
	const seconds = 5
	at := s.succeededAt.Load()
	return at != 0 && s.cfg.Clock.Seconds() < at+seconds
}

// interestIn guesses whether the client wants to write to a topic for which Metadata has this error.
func (s *Pipeline) interestIn(topic string, code int16) counts.Interest {
	interest := counts.Possible
	switch {
	case s.isBystander.Load():
		return counts.Unlikely
	case s.isProducer.Load():
		interest = counts.Likely
	}
	if code == wire.TopicAuthorizationFailed || code == wire.LeaderNotAvailable {
		return interest
	}
	// The topic is missing, which is often meant to be. Consumers and health checks wait for topics, and a producer still asks
	// for one that was deleted after its last write.
	switch {
	case s.isNamedByRule(topic):
		return interest
	case s.succeededAt.Load() != 0:
		return counts.Unlikely
	case s.askedForID.Load():
		return counts.UntilSuccess
	}
	return counts.OnOtherConnection
}

// isNamedByRule reports whether an enforced rule says that a topic should exist. A pattern does not say that.
func (s *Pipeline) isNamedByRule(topic string) bool {
	if s.cfg.IDs == nil {
		return false
	}
	rule := s.cfg.IDs.Rules().Of(topic)
	return rule != nil && rule.Enforced() && match.Topics(rule.Topics).HasByName(topic)
}
