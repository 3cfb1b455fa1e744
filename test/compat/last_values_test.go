package compat

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/wait"
)

// This file has the stories of what Oncegate stores to keep the last value of a record key right.

// A tombstone without an id leaves a mark. While that is live, a repeat of an earlier value is stored again.
var (
	deleted   = message{topic: "by-header", id: "1", key: "deleted", value: "pay"}
	replaced  = message{topic: "by-header", id: "2", key: "replaced", value: "pay"}
	untouched = message{topic: "by-header", id: "3", key: "untouched", value: "pay"}
	retried   = message{topic: "by-header", id: "4", key: "retried", value: "pay", producer: 7}
)

func writeOldRecords(t *testing.T, s *stage) {
	for _, m := range []message{
		deleted, replaced, untouched, retried,
		{topic: "by-header", key: deleted.key},
		{topic: "by-header", key: replaced.key},
		{topic: "by-header", key: replaced.key, id: "5", value: "newer"},
		{topic: "by-header", key: retried.key, producer: retried.producer, sequence: 1},
	} {
		s.storesAgain(t, m)
	}
	s.stop(t) // after a kill, the marks might still be open
}

// oldRecordRetries are skipped: the mark has ended with a newer value, there is none, or it says that the
// same producer has sent the tombstone later.
var oldRecordRetries = []retry{{replaced, 1}, {untouched, 2}, {retried, 3}}

func checkOldRecords(t *testing.T, s *stage) { s.storesAgain(t, deleted) }

// For a compacted topic, a shared store keeps the time since which all ids were checked, with a digest of the rule.
const compacted = "by-header"

func writeChecked(t *testing.T, s *stage) {
	s.kafka.compact(t, compacted)
	s.storesAgain(t, message{topic: compacted, id: "1", key: "a", value: "pay"})
	s.awaitChecked(t)
	s.stop(t)
}

// awaitChecked waits until Oncegate has written the entry, soon after the topic's first batch. A fixture's entries don't expire
// until then.
func (s *stage) awaitChecked(t *testing.T) {
	name := fmt.Sprintf("oncegate:checked:%x", topicID(compacted))
	wait.Until(t, name+" is used", func() bool { return s.store.TTL(t.Context(), name).Val() > 0 })
}

// checkChecked checks that Oncegate continues the entry. If it could not read it, or took it for that of another
// rule, it would write the current time.
func checkChecked(t *testing.T, s *stage) {
	name := fmt.Sprintf("oncegate:checked:%x", topicID(compacted))
	was, err := s.store.Get(t.Context(), name).Result()
	must(t, err)
	s.kafka.compact(t, compacted)
	s.storesAgain(t, message{topic: compacted, id: "2", key: "b", value: "pay"})
	s.awaitChecked(t)
	if is := s.store.Get(t.Context(), name).Val(); is != was {
		t.Errorf("%s was %q, and is %q", name, was, is)
	}
}

// compact makes a topic a compacted one. Oncegate asks for that at the topic's first batch.
func (k *cluster) compact(t *testing.T, topic string) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "cleanup.policy", Value: new("compact")}},
	}}
	r, err := dial(t, k.addr).Ask(req)
	must(t, err)
	if code := r.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode; code != 0 {
		t.Fatalf("compacting %s: error %d", topic, code)
	}
}
