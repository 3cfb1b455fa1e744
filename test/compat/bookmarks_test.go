package compat

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// firstWithBookmarks is 0.7.0, the first release that fills a shared store from the topics.
const firstWithBookmarks = "5220ba8e"

// sinceBookmarks are that release and the later ones.
var sinceBookmarks = releases[slices.Index(releases, firstWithBookmarks):]

// bookmarks waits until one bookmark is at an offset, and returns when each was begun, by its name.
func (s *stage) bookmarks(t *testing.T, offset string) map[string]string {
	t.Helper()
	all, isThere := make(map[string]string), false
	await(t, "a bookmark is at "+offset, func() bool {
		for _, name := range s.store.Keys(t.Context(), "oncegate:read:*").Val() {
			value := strings.Fields(s.store.Get(t.Context(), name).Val())
			all[name], isThere = value[2], isThere || value[0] == offset
		}
		return isThere && len(all) >= 2
	})
	return all
}

// With unchanged settings, neither side of a rollout reads a topic again. No message needs the registry.
func TestRolloutKeepsBookmarks(t *testing.T) {
	t.Parallel()
	settings := []string{
		"IDEMPOTENCY_KEYS=by-header header:id enforce conflict=reject compare=content; by-key avro:id enforce",
		"IDEMPOTENCY_REBUILD=on", "SCHEMA_REGISTRY_URL=http://127.0.0.1:1",
	}
	for _, revision := range sinceBookmarks {
		was, is := released(t, revision), current(t)
		for name, pair := range map[string][2]tree{"from " + revision: {was, is}, "back to " + revision: {is, was}} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s, env := (&story{env: settings, redis: true}).prepare(t)
				env = append(env, "STATE_DIR=")
				past := []retry{withKeys[0], withKeys[1], {pending.message, 2}}
				send(t, s.kafka.addr, past[0].message)
				first := s.kafka.gate(t, pair[0], env...)
				before := s.bookmarks(t, "1")
				s.Gate = s.kafka.gate(t, pair[1], env...)
				send(t, s.kafka.addr, past[1].message)
				s.bookmarks(t, "2")
				first.Kill()
				first.Process = nil
				send(t, s.kafka.addr, past[2].message)
				if after := s.bookmarks(t, "3"); !maps.Equal(before, after) {
					t.Errorf("the bookmarks %v have become %v", before, after)
				}
				for _, r := range past {
					if !s.recognises(t, r) {
						t.Errorf("not recognised: %+v", r)
					}
				}
			})
		}
	}
}
