package compat

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A rule gets conflict=reject with an upgrade. The ids that a release has stored without it stay known, and their conflicts are refused.
func TestIDsFromBeforeAnOption(t *testing.T) {
	env := []string{strings.Replace(rules[0], "enforce", "enforce conflict=reject", 1)}
	for _, revision := range sinceKeys {
		for _, name := range []string{"keys", "redis"} {
			t.Run(revision+"/"+name, func(t *testing.T) {
				t.Parallel()
				st := story{env: env, redis: name == "redis"}
				s := st.replay(t, current(t), filepath.Join("testdata", revision, name+".zip"), true)
				s.recognisesAll(t, withKeys)
				s.refusesOtherContent(t, withKeys[0].message)
			})
		}
	}
}

func (s *stage) refusesOtherContent(t *testing.T, m message) {
	t.Helper()
	m.value = "other"
	if code, _ := try(t, s.Bootstrap(), m); code != kerr.InvalidRecord.Code {
		t.Errorf("%+v gets the answer %d", m, code)
	}
}

// Rules get options with an upgrade, and lose them with the way back. Their ids stay known, in STATE_DIR and in a store.
func TestOptionsComeAndGo(t *testing.T) {
	withWindows := strings.ReplaceAll(rules[0], "enforce", "enforce window=7d")
	rulesOf := map[tree]string{released(t): rules[0], current(t): strings.Replace(withWindows, "enforce", "enforce conflict=reject", 1)}
	rollouts(t, func(t *testing.T, from, to tree) {
		for _, hasStore := range []bool{false, true} {
			s, env := (&story{redis: hasStore}).prepare(t)
			s.Gate = s.kafka.gate(t, from, append(env, rulesOf[from])...)
			for _, r := range withKeys {
				send(t, s.Bootstrap(), r.message)
			}
			s.stop(t)
			s.Gate = s.kafka.gate(t, to, append(env, rulesOf[to])...)
			s.recognisesAll(t, withKeys)
		}
	})
}

// The release rewrites the entries with its own digests when it starts. This tree refuses conflicts all the same.
func TestRolloutOfAnotherCompare(t *testing.T) {
	t.Parallel()
	const rule = "IDEMPOTENCY_KEYS=by-header header:id enforce conflict=reject compare=content"
	s, env := (&story{env: []string{"IDEMPOTENCY_REBUILD=on"}, redis: true}).prepare(t)
	env = slices.Clip(append(env, "STATE_DIR="))
	send(t, s.kafka.addr, withKeys[0].message)
	s.Gate = s.kafka.gate(t, current(t), append(env, rule+"+record-key")...)
	send(t, s.Bootstrap(), withKeys[0].message)
	release := s.kafka.gate(t, released(t), append(env, rule)...)
	send(t, release.Bootstrap(), withKeys[1].message)
	s.recognisesAll(t, withKeys[:2])
	for _, r := range withKeys[:2] {
		s.refusesOtherContent(t, r.message)
	}
}
