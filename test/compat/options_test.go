package compat

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// withOptions returns the environment with options for each rule. conflict is for the rule by header.
func withOptions(env []string, conflict string) []string {
	all := strings.ReplaceAll(rules[0], "enforce", "enforce window=7d")
	return append(slices.Clone(env), strings.Replace(all, "window=7d", "window=7d conflict="+conflict, 1))
}

// Rules get options with an upgrade, and lose them with the way back. Their keys stay known, in
// STATE_DIR and in a store that both share.
func TestOptionsComeAndGo(t *testing.T) {
	t.Parallel()
	was, is := released(t, firstWithKeys), current(t)
	for name, conflict := range map[string]string{"STATE_DIR": "reject", "store": "drop"} {
		for _, forward := range []bool{true, false} {
			t.Run(name+map[bool]string{true: " forward", false: " back"}[forward], func(t *testing.T) {
				t.Parallel()
				s, env := (&story{env: rules, redis: name == "store"}).prepare(t)
				start := func(current bool) {
					if current {
						s.Gate = s.kafka.gate(t, is, withOptions(env, conflict)...)
					} else {
						s.Gate = s.kafka.gate(t, was, env...)
					}
				}
				start(!forward)
				for _, r := range withKeys {
					send(t, s.Bootstrap(), r.message)
				}
				s.stop(t)
				start(forward)
				for _, r := range withKeys {
					if !s.recognises(t, r) {
						t.Errorf("not recognised: %+v", r)
					}
				}
			})
		}
	}
}

// During a rollout that adds conflict=reject, the release never acknowledges other content for an id that
// this tree has stored. This tree refuses other content for an id of the release.
func TestRolloutOfRejections(t *testing.T) {
	t.Parallel()
	s, env := (&story{env: rules, redis: true}).prepare(t)
	env = append(env, "STATE_DIR=")
	was, is := released(t, firstWithKeys), current(t)
	old, next := withKeys[0].message, withKeys[1].message
	s.Gate = s.kafka.gate(t, was, env...)
	send(t, s.Bootstrap(), old)
	s.stop(t) // it has told the store
	release := s.kafka.gate(t, was, env...)
	s.Gate = s.kafka.gate(t, is, withOptions(env, "reject")...)
	send(t, s.Bootstrap(), next)
	old.value, next.value = "other", "other"
	if code, _ := try(t, s.Bootstrap(), old); code != kerr.InvalidRecord.Code {
		t.Errorf("this tree answers %d", code)
	}
	if code, _ := try(t, release.Bootstrap(), next); !kerr.IsRetriable(kerr.ErrorForCode(code)) {
		t.Errorf("the release answers %d", code)
	}
	if end := s.kafka.end(old.topic); end != 2 {
		t.Errorf("%d records", end)
	}
}

// The release rewrites the entries with its own digests when it starts. This tree refuses conflicts all the same.
func TestRolloutOfAnotherCompare(t *testing.T) {
	t.Parallel()
	const rule = "IDEMPOTENCY_KEYS=by-header header:id enforce conflict=reject compare=content"
	for _, revision := range sinceBookmarks {
		s, env := (&story{env: []string{"IDEMPOTENCY_REBUILD=on"}, redis: true}).prepare(t)
		env = slices.Clip(append(env, "STATE_DIR="))
		send(t, s.kafka.addr, withKeys[0].message)
		s.Gate = s.kafka.gate(t, current(t), append(env, rule+"+record-key")...)
		send(t, s.Bootstrap(), withKeys[0].message)
		release := s.kafka.gate(t, released(t, revision), append(env, rule)...)
		send(t, release.Bootstrap(), withKeys[1].message)
		for _, r := range withKeys[:2] {
			if !s.recognises(t, r) {
				t.Errorf("beside %s, not recognised: %+v", revision, r)
			}
			r.value = "other"
			if code, _ := try(t, s.Bootstrap(), r.message); code != kerr.InvalidRecord.Code {
				t.Errorf("beside %s, a conflict gets the answer %d", revision, code)
			}
		}
	}
}
