package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// This file has the stories of what filling stores besides its bookmarks in a shared store.

var fillingOneTopic = []string{"IDEMPOTENCY_KEYS=by-header header:id enforce", "IDEMPOTENCY_REBUILD=on"}

// fillingAfterABoot lets the bookmarks of a fixture hold on any machine. Without STATE_FSYNC, a restart of the machine may have
// cut off the journal, so Oncegate reads the topic again.
var fillingAfterABoot = append([]string{"STATE_FSYNC=on"}, fillingOneTopic...)

const bookmarksFile = "keys/bookmarks.json"

// hasOffset reports whether a bookmarks.json has one topic, and has read that up to an offset.
func hasOffset(file []byte, offset int64) bool {
	var all map[string]struct{ Offsets []int64 }
	if json.Unmarshal(file, &all) != nil || len(all) != 1 {
		return false
	}
	for _, b := range all {
		if !slices.Equal(b.Offsets, []int64{offset}) {
			return false
		}
	}
	return true
}

func (s *stage) awaitSavedOffset(t *testing.T, offset int64) {
	t.Helper()
	await(t, fmt.Sprint(bookmarksFile, " has the offset ", offset), func() bool {
		file, _ := os.ReadFile(filepath.Join(s.dir, bookmarksFile)) // it is missing at first
		return hasOffset(file, offset)
	})
}

// writeBookmarksFile has one message read, and another written while no Oncegate runs.
func writeBookmarksFile(t *testing.T, s *stage) {
	send(t, s.kafka.addr, past[0].message)
	s.awaitSavedOffset(t, 1)
	s.stop(t)
	send(t, s.kafka.addr, past[1].message)
}

// checkBookmarksFile checks that Oncegate goes on at the bookmark: it reads the second message, and not the first one again.
func checkBookmarksFile(t *testing.T, s *stage) {
	if file := s.file(t, "state/"+bookmarksFile); !hasOffset(file, 1) {
		t.Fatalf("the fixture has the bookmarks %s", file)
	}
	s.awaitSavedOffset(t, 2)
	if s.kafka.isReadFromStart.Load() {
		t.Error("the topic was read from its start")
	}
	s.recognisesAll(t, past[:2])
}

// These come from a clock that is ahead by more than the window. So filling takes their ids only from a batch with a date.
var (
	future  = time.Date(2300, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	dated   = message{topic: "by-header", id: "1", value: "pay", timestamp: future}
	undated = message{topic: "by-header", id: "2", value: "pay", timestamp: future}
)

// writeDated empties the store in the end, so that only the topic has the ids.
func writeDated(t *testing.T, s *stage) {
	s.storesAgain(t, dated)
	s.stop(t)
	send(t, s.kafka.addr, undated)
	must(t, s.store.FlushAll(t.Context()).Err())
}

func checkDated(t *testing.T, s *stage) {
	if b := s.firstBatch(t, dated.topic); b.MaxTimestamp != future || b.FirstTimestamp > time.Now().UnixMilli() {
		t.Fatalf("the batch has no date: %+v", b)
	}
	s.recognisesAll(t, []retry{{dated, 0}})
	s.storesAgain(t, undated) // the control
}

// fillingForYears has a shorter window than forEver. Oncegate looks for no second copy within a window after a log went back,
// and "never" is the year 1970 there.
var fillingForYears = append([]string{strings.Replace(filling[0], "enforce", "enforce window=3650d", 1)}, filling[1:]...)

// twice is the part of a roster that says when a second copy was found.
var twice = regexp.MustCompile(`\btwice=[1-9]\d*`)

const (
	rosters          = "oncegate:roster:"
	secondCopyNotice = "a topic has got a second copy of a message"
)

func writeSecondCopy(t *testing.T, s *stage) {
	m := message{topic: "by-header", id: "1", value: "pay", timestamp: time.Now().UnixMilli()}
	s.storesAgain(t, m)
	s.bookmarks(t, "1")
	send(t, s.kafka.addr, m)
	s.bookmarks(t, "2")
	await(t, "the second copy is reported", func() bool { return strings.Contains(s.Log(t), secondCopyNotice) })
	s.stopFilling(t)
}

// checkSecondCopy checks that Oncegate learns of the second copy from the roster. Its alarm lasts only a day, so the time in the
// roster is renewed first.
func checkSecondCopy(t *testing.T, s *stage) {
	found := 0
	for name, value := range s.storedValues(t) {
		if strings.HasPrefix(name, rosters) && twice.MatchString(value) {
			found++
			renewed := twice.ReplaceAllString(value, fmt.Sprint("twice=", time.Now().UnixMilli()))
			must(t, s.store.Set(t.Context(), name, renewed, 0).Err())
		}
	}
	if found != 1 {
		t.Fatalf("%d rosters have a second copy, want one", found)
	}
	await(t, "the second copy is reported", func() bool { return strings.Contains(s.Log(t), secondCopyNotice) })
	if strings.Contains(s.Log(t), "a message is a second copy") {
		t.Error("Oncegate has found the copy in the topic again, so the roster proves nothing")
	}
}
