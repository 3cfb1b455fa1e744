package ids_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// persist sends a batch until there is no retriable error, and returns the answer's code.
func persist(r *Rig, t *testing.T, v Valued) (code int16) {
	t.Helper()
	c := r.Dial(t)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if code = c.Code(v); code != wire.RequestTimedOut && code != wire.NotEnoughReplicas || time.Now().After(deadline) {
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
func (s *schemas) byAvro(t *testing.T) func(*proxy.Config) {
	return func(c *proxy.Config) {
		Ruled(idtable.Rule{Parts: "avro:id"})(c)
		var err error
		if c.IDs.Registry, err = identity.NewRegistry(identity.RegistryConfig{URLs: []string{s.url}}); err != nil {
			t.Fatal(err)
		}
	}
}

// An id in the value counts as one in a header does: with and without answers, and in an old slot.
func TestIDInTheValue(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, store, Ruled(idtable.Rule{Parts: "json:id"}))
		Expect(t, "first", persist(r, t, Valued{Words: "a=1 b=1"}), 0)
		Expect(t, "again", persist(r, t, Valued{Words: "a=2 c=1", PID: r.Dial(t).ProducerID()}), 0)
		c := r.Dial(t)
		c.Send(Valued{Words: "b=2 d=1"}.Request(9, 0))
		c.CaughtUp()
		refuseNext(r, InDoubt)
		Expect(t, "in doubt", c.Code(Valued{Words: "e=1 f=1"}), InDoubt)
		Expect(t, "a part", persist(r, t, Valued{Words: "f=1"}), 0)
		Expect(t, "whole", persist(r, t, Valued{Words: "e=1 f=1"}), 0)
		Expect(t, "log end", c.End(0), 6)
	})
}

// On a compacted topic, the record key alone would take an update for a repeat. An id in the value doesn't.
func TestPartsOnACompactedTopic(t *testing.T) {
	t.Parallel()
	for parts, want := range map[string]int64{"record-key": 3, "record-key+json:id": 2} {
		broker := fake.Start(t)
		r := NewRigBefore(t, broker, broker.ListenAddrs(), Ruled(idtable.Rule{Parts: parts}))
		if _, err := kadm.NewClient(r.Client(t)).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, Topic); err != nil {
			t.Fatal(err)
		}
		for _, word := range []string{"a=1", "b=1", "a=1"} {
			Expect(t, word, persist(r, t, Valued{Words: word}), 0)
		}
		Expect(t, parts, r.Direct(t).End(0), want)
	}
}

// Without its schema, a batch gets a retriable error, and so do those behind it. A client that wants no
// answer gets its messages stored.
func TestRegistryIsDown(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		registry := newSchemas(t)
		r := NewRig(t, store, registry.byAvro(t))
		c := r.Dial(t)
		pid := c.ProducerID()
		registry.down.Store("2")
		Expect(t, "another schema", persist(r, t, Valued{Words: "1:a"}), 0)
		Expect(t, "no schema", c.Code(Valued{Words: "2:a 2:b", PID: pid}), wire.NotEnoughReplicas)
		Expect(t, "the batch behind it has a success", c.Code(Valued{Words: "1:c", PID: pid, First: 2}) == 0, false)
		r.SaidOnce(t, "Schema Registry gives no answer", "SCHEMA_REGISTRY_URL")
		c.Send(Valued{Words: "2:x", Partition: 1}.Request(9, 0))
		c.CaughtUp()
		Expect(t, "with acks=0", []int64{c.End(1), int64(r.Stats().IDsUnchecked.Load())}, []int64{1, 1})
		registry.down.Store("none")
		Expect(t, "the retry", persist(r, t, Valued{Words: "2:a 2:b", PID: pid}), 0)
		Expect(t, "the next one", persist(r, t, Valued{Words: "1:c", PID: pid, First: 2}), 0)
		Expect(t, "log end", c.End(0), 3)
	})
}

// A record is in the log, in a schema that the next Oncegate can't get yet. Its retry has another schema.
// Wherever the log is read, the record must not count as missing.
func TestLogIsReadWhileTheRegistryIsDown(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"slot", "rebuild"} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			registry, store := newSchemas(t), func(*proxy.Config) {}
			first, retry, want := Valued{Words: "1:a 1:b"}, Valued{Words: "2:a"}, int64(2)
			if where == "slot" {
				store = Sharing(t, redis.Start(t))
			}
			before, l := NewLyingRig(t, WithCode(InDoubt), store, NotFilling, registry.byAvro(t))
			l.Once()
			Expect(t, "first", before.Dial(t).Code(first), InDoubt)
			registry.down.Store("1")
			changes, code := []func(*proxy.Config){store, NotFilling, registry.byAvro(t)}, int16(wire.NotEnoughReplicas)
			if where == "rebuild" {
				changes, code = append(changes, filling, soonGivingUp), wire.RequestTimedOut
			}
			r := podOn(t, before.Broker, changes...)
			if where == "rebuild" {
				r.Logged(t, "can't be read yet")
			}
			Expect(t, "without the schema", r.Dial(t).Code(retry), code)
			registry.down.Store("none")
			Expect(t, "with it", persist(r, t, retry), 0)
			Expect(t, "log end", r.Direct(t).End(0), want)
		})
	}
}

// A topic that is only observed stores its records without their schema, too. They are counted.
func TestObservedWhileTheRegistryIsDown(t *testing.T) {
	t.Parallel()
	registry := newSchemas(t)
	registry.down.Store("2")
	r := NewRig(t, registry.byAvro(t), func(c *proxy.Config) { c.IDs.Rules[0].Observe = true })
	c := r.Dial(t)
	Expect(t, "answer", c.Code(Valued{Words: "2:a 2:a"}), 0)
	Expect(t, "stored, and unchecked", []int64{c.End(0), int64(r.Stats().IDsUnchecked.Load())}, []int64{2, 2})
}
