package proxy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/test/batches"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/redis"
)

// ruled returns a change that sets these rules. They are for the tests' topic unless they name others.
func ruled(rules ...keyed.Rule) func(*Config) {
	return func(c *Config) {
		c.Keys.Window, c.Keys.Bytes, c.Keys.Rules = time.Hour, 1<<20, nil
		for _, r := range rules {
			if r.Topics == "" {
				r.Topics = testTopic
			}
			if r.Parts != "" {
				r.By = records.ByParts
			}
			c.Keys.Rules = append(c.Keys.Rules, r)
		}
	}
}

// inBothStores runs a test with keys in memory, and in a shared store. The test adds store to its changes.
func inBothStores(t *testing.T, test func(t *testing.T, store func(*Config))) {
	t.Parallel()
	t.Run("in memory", func(t *testing.T) {
		t.Parallel()
		test(t, func(*Config) {})
	})
	t.Run("shared", func(t *testing.T) {
		t.Parallel()
		test(t, sharing(t, redis.Start(t)))
	})
}

// valued is a batch for partition 0, with one record for each word. A dash is a tombstone.
type valued struct {
	words     string
	pid       int64 // 0 for none
	epoch     int16
	first     int32
	partition int32
}

func (v valued) request(version, acks int16) *kmsg.ProduceRequest {
	header := batches.Plain()
	if v.pid != 0 {
		header.ProducerID, header.ProducerEpoch, header.FirstSequence = v.pid, v.epoch, v.first
	}
	header.FirstTimestamp, header.MaxTimestamp = recent, recent
	var all []kmsg.Record
	for _, word := range strings.Fields(v.words) {
		all = append(all, kmsg.Record{Key: []byte("k"), Value: valueFor(word)})
	}
	req := produceRequest(version, acks, plain(v.partition, "a", recent))
	req.Topics[0].Partitions[0].Records = batches.Of(header, all...)
	return req
}

// valueFor returns JSON for a word such as a=1, with the id a and the amount 1. For a word such as
// 7:a, it returns Avro with the id a, behind the number of the schema.
func valueFor(word string) []byte {
	if word == "-" {
		return nil
	}
	if word[1] == ':' {
		return append([]byte{0, 0, 0, 0, word[0] - '0', byte(2 * len(word[2:]))}, word[2:]...)
	}
	id, amount, _ := strings.Cut(word, "=")
	return fmt.Appendf(nil, `{"id":%q,"amount":%q}`, id, amount)
}

// code sends a batch, and returns the answer's code.
func (c *testClient) code(v valued) int16 {
	c.t.Helper()
	return c.produce(v.request(9, -1))[0].code
}

// persist sends a batch until there is no retriable error, and returns the answer's code.
func (r *rig) persist(t *testing.T, v valued) (code int16) {
	t.Helper()
	c := r.dial(t)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if code = c.code(v); code != wire.RequestTimedOut && code != wire.NotEnoughReplicas || time.Now().After(deadline) {
			return code
		}
	}
}

// schemas is a Schema Registry. All its schemas are the same.
type schemas struct {
	url  string
	down atomic.Value // the number of the schema that it can't give, as a string
}

func newSchemas(t *testing.T) *schemas {
	s := new(schemas)
	s.down.Store("none")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if strings.HasSuffix(req.URL.Path, "/"+s.down.Load().(string)) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}]}`)
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// byAvro returns a change for a proxy that has yet to ask for each schema.
func (s *schemas) byAvro(t *testing.T) func(*Config) {
	return func(c *Config) {
		ruled(keyed.Rule{Parts: "avro:id"})(c)
		var err error
		if c.Keys.Registry, err = identity.NewRegistry(identity.RegistryConfig{URLs: []string{s.url}}); err != nil {
			t.Fatal(err)
		}
	}
}

// An id in the value counts as one in a header does: with and without answers, and in an old slot.
func TestIDInTheValue(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		r := newRig(t, store, ruled(keyed.Rule{Parts: "json:id"}))
		expect(t, "first", r.persist(t, valued{words: "a=1 b=1"}), 0)
		expect(t, "again", r.persist(t, valued{words: "a=2 c=1", pid: r.dial(t).producerID()}), 0)
		c := r.dial(t)
		c.send(valued{words: "b=2 d=1"}.request(9, 0))
		c.caughtUp()
		r.refuseNext(wire.RequestTimedOut)
		expect(t, "in doubt", c.code(valued{words: "e=1 f=1"}), wire.RequestTimedOut)
		expect(t, "a part", r.persist(t, valued{words: "f=1"}), 0)
		expect(t, "whole", r.persist(t, valued{words: "e=1 f=1"}), 0)
		expect(t, "log end", c.end(0), 6)
	})
}

// On a compacted topic, the record key alone would take an update for a repeat. An id in the value doesn't.
func TestPartsOnACompactedTopic(t *testing.T) {
	t.Parallel()
	for parts, want := range map[string]int64{"record-key": 3, "record-key+json:id": 2} {
		broker := fake.Start(t)
		r := newRigBefore(t, broker, broker.ListenAddrs(), ruled(keyed.Rule{Parts: parts}))
		if _, err := kadm.NewClient(r.client(t)).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}, testTopic); err != nil {
			t.Fatal(err)
		}
		for _, word := range []string{"a=1", "b=1", "a=1"} {
			expect(t, word, r.persist(t, valued{words: word}), 0)
		}
		expect(t, parts, r.direct(t).end(0), want)
	}
}

// Without its schema, a batch gets a retriable error, and so do those behind it. A client that wants no
// answer gets its messages stored.
func TestRegistryIsDown(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		registry := newSchemas(t)
		r := newRig(t, store, registry.byAvro(t))
		c := r.dial(t)
		pid := c.producerID()
		registry.down.Store("2")
		expect(t, "another schema", r.persist(t, valued{words: "1:a"}), 0)
		expect(t, "no schema", c.code(valued{words: "2:a 2:b", pid: pid}), wire.NotEnoughReplicas)
		expect(t, "the batch behind it has a success", c.code(valued{words: "1:c", pid: pid, first: 2}) == 0, false)
		r.saidOnce(t, "Schema Registry gives no answer", "SCHEMA_REGISTRY_URL")
		c.send(valued{words: "2:x", partition: 1}.request(9, 0))
		c.caughtUp()
		expect(t, "with acks=0", []int64{c.end(1), int64(r.Stats().KeysUnchecked.Load())}, []int64{1, 1})
		registry.down.Store("none")
		expect(t, "the retry", r.persist(t, valued{words: "2:a 2:b", pid: pid}), 0)
		expect(t, "the next one", r.persist(t, valued{words: "1:c", pid: pid, first: 2}), 0)
		expect(t, "log end", c.end(0), 3)
	})
}

// A record is in the log, in a schema that the next Oncegate can't get yet. Its retry has another schema.
// Wherever the log is read, the record must not count as missing.
func TestLogIsReadWhileTheRegistryIsDown(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"slot", "loan", "rebuild"} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			registry, store := newSchemas(t), func(*Config) {}
			first, retry, want := valued{words: "1:a 1:b"}, valued{words: "2:a"}, int64(2)
			if where == "slot" {
				store = sharing(t, redis.Start(t))
			}
			before, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) { return errorInstead(answer, 7), false }, store, registry.byAvro(t))
			if where == "loan" { // its first record is left out, so the log does not have its sequences
				expect(t, "earlier", before.persist(t, valued{words: "1:x"}), 0)
				pid := before.dial(t).producerID()
				expect(t, "a repeat", before.persist(t, valued{words: "1:x 1:y", pid: pid}), 0)
				first, retry, want = valued{words: "1:a 1:b", pid: pid, first: 2}, valued{words: "2:a 2:b", pid: pid, first: 2}, 4
				expect(t, "first", before.persist(t, first), 0)
			} else {
				l.once()
				expect(t, "first", before.dial(t).code(first), 7)
			}
			registry.down.Store("1")
			r := newRigBefore(t, before.broker, before.broker.ListenAddrs(), store, registry.byAvro(t), func(c *Config) { c.Keys.Rebuild = where == "rebuild" })
			if where == "rebuild" {
				r.logged(t, "can't be read yet")
			}
			expect(t, "without the schema", r.dial(t).code(retry), wire.NotEnoughReplicas)
			registry.down.Store("none")
			expect(t, "with it", r.persist(t, retry), 0)
			expect(t, "log end", r.direct(t).end(0), want)
		})
	}
}

// A topic that is only observed stores its records without their schema, too. They are counted.
func TestObservedWhileTheRegistryIsDown(t *testing.T) {
	t.Parallel()
	registry := newSchemas(t)
	registry.down.Store("2")
	r := newRig(t, registry.byAvro(t), func(c *Config) { c.Keys.Rules[0].Observe = true })
	c := r.dial(t)
	expect(t, "answer", c.code(valued{words: "2:a 2:a"}), 0)
	expect(t, "stored, and unchecked", []int64{c.end(0), int64(r.Stats().KeysUnchecked.Load())}, []int64{2, 2})
}
