package compat

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/oncegate/oncegate/test/kit/gate"
)

// During a rollout, the release and this tree share a store.
func TestRollout(t *testing.T) {
	rollouts(t, func(t *testing.T, from, to tree) {
		s, env := (&story{env: rules, redis: true}).prepare(t)
		env = append(env, "STATE_DIR=")
		writer := s.kafka.gate(t, from, env...)
		s.Gate = s.kafka.gate(t, to, env...)
		for _, r := range withKeys {
			if send(t, writer.Bootstrap(), r.message); !s.recognises(t, r) {
				t.Errorf("not recognised: %+v", r)
			}
		}
		checkKeys(t, s)
	})
}

// The release knows the ids that this tree has read from the topics, and its own entries outlast that reading.
func TestRolloutWithFilling(t *testing.T) {
	t.Parallel()
	s, env := (&story{env: rules, redis: true}).prepare(t)
	env = slices.Clip(append(env, "STATE_DIR="))
	writer := s.kafka.gate(t, released(t), env...)
	for _, r := range withKeys {
		send(t, writer.Bootstrap(), r.message)
	}
	writer.Kill()
	writer.Process = nil
	for _, isEmptied := range []bool{false, true} {
		if isEmptied {
			must(t, s.store.FlushAll(t.Context()).Err())
		}
		filler := s.kafka.gate(t, current(t), append(env, "IDEMPOTENCY_REBUILD=on")...)
		release := s.kafka.gate(t, released(t), env...)
		for _, s.Gate = range []*gate.Gate{filler, release} {
			for _, r := range withKeys {
				// The sequence number of a record without an id is not read.
				if r.producer == 0 && !s.recognises(t, r) {
					t.Errorf("emptied: %v; by the release: %v; not recognised: %+v", isEmptied, s.Gate == release, r)
				}
			}
		}
		filler.Kill()
		release.Kill()
		filler.Process, release.Process = nil, nil
	}
}

// A value of a later format is not misread, and stays as it is. Its record has to wait.
func TestLaterValue(t *testing.T) {
	t.Parallel()
	for name, of := range map[string]tree{"current": current(t), "release": released(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, env := (&story{env: rules, redis: true}).prepare(t)
			m := withKeys[0].message
			s.Gate = s.kafka.gate(t, of, env...)
			send(t, s.Bootstrap(), m)
			s.stop(t)
			names := s.store.Keys(t.Context(), "oncegate:????????????????").Val()
			if len(names) != 1 {
				t.Fatalf("the store has the keys %q", names)
			}
			later := "U" + s.store.Get(t.Context(), names[0]).Val()[1:]
			must(t, s.store.Set(t.Context(), names[0], later, 0).Err())

			s.Gate = s.kafka.gate(t, of, env...)
			send(t, s.Bootstrap(), withKeys[1].message) // other keys work
			code, _ := try(t, s.Bootstrap(), m)
			if !kerr.IsRetriable(kerr.ErrorForCode(code)) || s.kafka.end(m.topic) != 2 {
				t.Errorf("error %d, and %d records", code, s.kafka.end(m.topic))
			}
			if s.stop(t); s.store.Get(t.Context(), names[0]).Val() != later {
				t.Error("the value has changed")
			}
		})
	}
}
