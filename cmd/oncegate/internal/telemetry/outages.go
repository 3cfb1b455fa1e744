package telemetry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/sorting"
	"github.com/oncegate/oncegate/proxy"
)

// This file finds out why writes fail at the moment.

const (
	notReadyText      = "Oncegate is not ready, so producers have to wait"
	kafkaSilentText   = "no broker answers, so producers wait or get errors"
	leaderLostText    = "a broker can't be reached, so writes to its partitions wait or fail"
	stalledText       = "writes are waiting, and Kafka has answered none for some seconds"
	unboundText       = "Oncegate has no port for a broker, so clients can't write to its partitions"
	rebuildingText    = "ids are being read from their topics, so producers of these topics get retriable errors"
	storeRefusesText  = "the shared store can't be used, so every write to a topic with an enforced rule fails"
	storeForwardsText = "the shared store can't be used, so ids are not checked, and repeats are stored"
)

const kafkaRemedy = "check that Kafka runs, and that Oncegate can reach it; 'oncegate check kafka' tries each broker"

// outages returns a sign for each part that does not work now.
func (s *status) outages(v *scene) (all []sign) {
	add := func(what, remedy string, about Subject) {
		all = append(all, sign{Subject: about, what: what, remedy: remedy, last: v.now})
	}
	_, silent := s.cluster.Silent()
	switch reason := s.notReady(); {
	case silent != nil:
		add(kafkaSilentText, kafkaRemedy, Subject{Detail: shortened(silent.Error())})
	case reason != "":
		add(notReadyText, "unless Oncegate is shutting down, run 'oncegate check kafka'", Subject{Detail: shortened(reason)})
	case s.stalled.Load():
		add(stalledText, kafkaRemedy, Subject{})
	default:
		for _, about := range s.withoutLeader(v) {
			add(leaderLostText, kafkaRemedy, about)
		}
	}
	if err := s.proxy.Unbound(); err != nil {
		add(unboundText, "free the port, set BROKER_LISTEN_BASE to a free range, or raise BROKER_LISTEN_COUNT", Subject{Detail: shortened(err.Error())})
	}
	if v.keys.Rebuilding {
		add(rebuildingText, "wait until that has ended; with STATE_DIR or IDEMPOTENCY_STORE, a restart needs no IDEMPOTENCY_REBUILD", Subject{})
	}
	const storeRemedy = "repair the store that IDEMPOTENCY_STORE names; the log has the reason"
	switch {
	case !v.keys.StoreDown:
	case s.ForwardsUnchecked || !slices.ContainsFunc(v.rules, func(r proxy.RuleState) bool { return r.Rule.Enforced() }):
		add(storeForwardsText, storeRemedy, Subject{})
	default:
		add(storeRefusesText, storeRemedy+". To store messages without a check of their ids meanwhile, restart Oncegate with IDEMPOTENCY_STORE_DOWN=forward", Subject{})
	}
	s.date(all, v.now)
	return all
}

// date sets since when each outage has lasted.
func (s *status) date(outages []sign, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	began := make(map[string]time.Time)
	for i := range outages {
		one := &outages[i]
		one.since = cmp.Or(s.outageBegan[one.what], now)
		began[one.what] = one.since
	}
	s.outageBegan = began
}

// withoutLeader returns the connected producers that write to a partition whose leader is in trouble, or unknown
// while some broker is in trouble.
func (s *status) withoutLeader(v *scene) (all []Subject) {
	troubles, first := make(map[int32]string), ""
	for _, b := range s.proxy.Brokers() {
		if b.Trouble != "" {
			troubles[b.ID] = shortened(fmt.Sprintf("broker %d: %s", b.ID, b.Trouble))
			first = cmp.Or(first, troubles[b.ID])
		}
	}
	for i := 0; first != "" && i < len(v.producers) && len(all) <= maxSubjects; i++ {
		p := &v.producers[i]
		if !p.Connected || p.Topic == "" {
			continue
		}
		about := Subject{p.ClientID, p.Topic, first}
		if leader, known := s.cluster.Leader(p.Topic, p.Partition); known {
			about.Detail = troubles[leader]
		}
		if about.Detail != "" && !slices.Contains(all, about) {
			all = append(all, about)
		}
	}
	return all
}

// askKafka makes the cluster ask the brokers, unless it has just done so. An idle Oncegate would notice only much
// later that they are gone.
func (s *status) askKafka() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.askedAt) >= sampleEach {
		s.askedAt = time.Now()
		s.cluster.Refresh()
	}
}

// watchAnswers finds out whether writes have waited since its last call, without any answer.
func (s *status) watchAnswers() {
	answered := s.proxy.Stats().Messages.Failures.TakeAnswered()
	isWaiting := s.proxy.InFlight() > 0
	s.stalled.Store(s.wasWaiting && isWaiting && !answered)
	s.wasWaiting = isWaiting
}

// failingWrites returns a sign for each client and topic whose last write has failed. If one of the known signs
// explains the errors, the new one joins its notice.
func failingWrites(v *scene, known []sign) (all []sign) {
	known = slices.DeleteFunc(slices.Clone(known), func(s sign) bool { return s.isPast || s.level != WritesFail })
	targets := sorting.Sorted(maps.Keys(v.failures), func(a, b counts.Target) int {
		return cmp.Or(strings.Compare(a.Client, b.Client), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, to := range targets {
		f := v.failures[to]
		if f.Since.IsZero() {
			continue
		}
		one := sign{noticeKind: noticeKind{level: WritesFail}, order: len(noticeKinds)}
		if i := slices.IndexFunc(known, func(s sign) bool { return s.explains(v, to.Topic, f) }); i >= 0 {
			one = known[i]
		} else {
			one.what, one.remedy = describeFailure(f)
		}
		one.Subject, one.since, one.last = Subject{ClientID: to.Client, Topic: to.Topic}, f.Since, f.Last
		all = append(all, one)
	}
	return all
}

// explains reports whether a sign of failing writes may be the cause of an error on a topic.
func (s *sign) explains(v *scene, topic string, f counts.Failure) bool {
	switch {
	case s.cause == ofKafka:
		return kafkaerr.IsRetriable(f.Code)
	case s.Topic != "":
		return s.Topic == topic
	}
	return f.Local && v.enforces(topic)
}

// errorName returns Kafka's name for an error code.
func errorName(code int16) string {
	if name, ok := kafkaerr.Name(code); ok {
		return name
	}
	return fmt.Sprint("error ", code)
}

var errorRemedies = map[int16]string{
	wire.NotEnoughReplicas:            "repair the topic's replicas, so that min.insync.replicas of them are in sync",
	wire.NotEnoughReplicasAfterAppend: "repair the topic's replicas, so that min.insync.replicas of them are in sync",
	wire.TopicAuthorizationFailed:     "give the user that the brokers see WRITE on the topic",
	wire.MessageTooLarge:              "send smaller messages and batches, or raise the topic's max.message.bytes",
	wire.UnknownTopicOrPartition:      "create the topic, or correct its name in the producer",
	wire.NotLeaderOrFollower:          "this ends by itself when the producer has found the partition's new leader; if it lasts, check the brokers",
}

// describeFailure returns the notice for an error whose cause the page does not know.
func describeFailure(f counts.Failure) (what, remedy string) {
	switch {
	case !f.Local:
		remedy = "the producer's log and the broker's say more; 'oncegate check kafka' examines the cluster"
		return "Kafka refuses writes with " + errorName(f.Code), cmp.Or(errorRemedies[f.Code], remedy)
	case f.Code == wire.InvalidRecord:
		remedy = "a rule with conflict=reject or missing=reject refuses such messages: correct the producer, or remove that option"
	case f.Code == wire.NotEnoughReplicas: // Oncegate's usual retriable error
		remedy = "Oncegate's log has the reason; 'oncegate check --strict' tries the brokers and the store"
	default:
		remedy = cmp.Or(errorRemedies[f.Code], "Oncegate's log has the reason")
	}
	return "Oncegate answers writes with " + errorName(f.Code), remedy
}
