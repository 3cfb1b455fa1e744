package compat

import (
	"bytes"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/socket/faults"
)

// story is something that a release has stored.
type story struct {
	name     string
	releases []string // those that have a fixture of it
	env      []string
	redis    bool
	// write brings the release into the state that is kept. The release is killed afterwards, unless
	// write has stopped it.
	write func(*testing.T, *stage)
	// gauges have these values as soon as the fixture is opened.
	gauges map[string]int
	// retries are stored already. Each must get its offset, without a second copy.
	retries []retry
	// check looks at the rest, after the retries.
	check func(*testing.T, *stage)
}

type retry struct {
	message
	offset int64
}

var stories = []story{
	{name: "unused", releases: []string{"e92a58f"}, write: func(t *testing.T, s *stage) { s.stop(t) }, check: checkFirstFormat},
	{name: "waiting", releases: []string{"e92a58f"}, check: checkFirstFormat, write: func(t *testing.T, s *stage) {
		s.miss(t, missed, "oncegate_doubts_total")
		s.stop(t)
	}},
	// The journal says the same here as in "waiting", though the copy has paid for a success.
	{name: "paid", releases: []string{"e92a58f"}, check: checkFirstFormat, write: func(t *testing.T, s *stage) {
		s.miss(t, missed, "oncegate_doubts_total")
		if send(t, s.Bootstrap(), missed); s.kafka.end(missed.topic) != 1 {
			t.Fatal("the release has not recognised the retry")
		}
		s.stop(t)
	}},
	{
		name: "in-flight", releases: sinceKeys,
		write: func(t *testing.T, s *stage) {
			send(t, s.Bootstrap(), delivered)
			s.miss(t, missed, "oncegate_open_batches")
			s.hold(t, unanswered, faults.Answered)
			s.hold(t, unsent, faults.Asked)
		},
		retries: []retry{{missed, 0}, {unanswered, 0}},
		check: func(t *testing.T, s *stage) {
			await(t, "Oncegate itself has sent what no broker had", func() bool { return s.kafka.end(unsent.topic) == 1 })
			if !s.recognises(t, retry{unsent, 0}) {
				t.Error("the retry of what Oncegate has sent again is not recognised")
			}
			s.storesAgain(t, delivered, missed, unanswered, unsent) // each copy has paid for a success
		},
	},
	{
		name: "keys", releases: sinceKeys, env: rules, write: writeKeys, retries: keyRetries, check: checkKeys,
		gauges: map[string]int{"oncegate_keys": len(withKeys), "oncegate_keys_pending": 1},
	},
	{name: "redis", releases: sinceKeys, env: rules, redis: true, write: writeKeys, retries: keyRetries, check: checkKeys},
	{
		name: "marks", releases: sinceKeys, env: []string{"UPSTREAM_IDEMPOTENCE=none"},
		write: func(t *testing.T, s *stage) {
			send(t, s.Bootstrap(), numbered(0))
			send(t, s.Bootstrap(), numbered(1))
			s.hold(t, unanswered, faults.Answered)
		},
		retries: []retry{{numbered(0), 0}, {numbered(1), 1}, {unanswered, 0}},
		check:   func(t *testing.T, s *stage) { s.storesAgain(t, numbered(2), unanswered) },
	},
	{
		name: "marks-in-flight", releases: sinceDates, env: []string{"STAMP_EXCEPT=unanswered,unsent"},
		write: func(t *testing.T, s *stage) {
			s.hold(t, unanswered, faults.Answered)
			s.hold(t, unsent, faults.Asked)
		},
		retries: []retry{{unanswered, 0}},
		check:   checkMarksInFlight,
	},
	{name: "old-records", releases: sinceLastValues, env: rules, write: writeOldRecords, retries: oldRecordRetries, check: checkOldRecords},
	{name: "old-records-redis", releases: sinceLastValues, env: rules, redis: true, write: writeOldRecords, retries: oldRecordRetries, check: checkOldRecords},
	{name: "checked", releases: sinceLastValues, env: rules, redis: true, write: writeChecked, check: checkChecked},
	{name: "bookmarks", releases: sinceBookmarks, env: filling, redis: true, write: writeBookmarks, check: checkBookmarks},
	{name: "bookmarks-file", releases: sinceDates, env: fillingAfterABoot, write: writeBookmarksFile, check: checkBookmarksFile},
	{name: "dated", releases: sinceDates, env: fillingOneTopic, redis: true, write: writeDated, check: checkDated},
	{name: "second-copy", releases: sinceDates, env: fillingForYears, redis: true, write: writeSecondCopy, check: checkSecondCopy},
	{name: "conflicts", releases: []string{"db18fc32"}, env: []string{comparing}, write: writeConflicts, check: checkConflicts},
	{name: "decisions", releases: sinceDecisions, env: []string{comparing}, redis: true, write: writeDecisions, check: checkDecisions},
}

// These have no producer id. They are equal, except for their topics.
var (
	delivered  = message{topic: "plain", value: "click"}
	missed     = message{topic: "missed", value: "click"}
	unanswered = message{topic: "unanswered", value: "click"}
	unsent     = message{topic: "unsent", value: "click"}
)

func numbered(sequence int32) message {
	return message{topic: "plain", value: "click", producer: 1 << 39, sequence: sequence}
}

var rules = []string{"IDEMPOTENCY_KEYS=by-header header:id enforce; by-key key enforce; by-content content enforce"}

// withIDs has a message for each kind of digest, in the order in which they are stored.
var withKeys = []retry{
	{message{topic: "by-header", id: "1", value: "pay"}, 0},
	{message{topic: "by-header", id: "2", value: "pay"}, 1},
	{message{topic: "by-header", value: "its sequence is its key", producer: 7}, 2},
	{message{topic: "by-key", key: "a", value: "pay"}, 0},
	{message{topic: "by-key", key: "b", value: "pay"}, 1},
	{message{topic: "by-content", value: "pay"}, 0},
	{message{topic: "by-content", key: "a", value: "pay"}, 1},
}

// pending is stored, but the release has not learnt that.
var pending = retry{message{topic: "by-header", id: "3", value: "pay"}, 3}

var keyRetries = append([]retry{pending}, withKeys...)

func writeKeys(t *testing.T, s *stage) {
	for _, r := range withKeys {
		send(t, s.Bootstrap(), r.message)
	}
	s.hold(t, pending.message, faults.Answered)
}

func checkKeys(t *testing.T, s *stage) {
	s.storesAgain(t, message{topic: "by-header", id: "4", value: "pay"}, message{topic: "by-key", key: "c", value: "pay"}, message{topic: "by-content", value: "other"})
}

// checkMarksInFlight checks batches that have a mark instead of a producer id. Kafka can't refuse a second copy of these, so
// Oncegate must search the topic for the mark before it sends one again.
func checkMarksInFlight(t *testing.T, s *stage) {
	stored := s.firstBatch(t, unanswered.topic)
	if stored.ProducerID != -1 || stored.ProducerEpoch == -1 && stored.FirstSequence == -1 {
		t.Fatalf("the batch has no mark: %+v", stored)
	}
	const from, to = 43, 57 // producer id, epoch and sequence in a batch's header
	if !bytes.Contains(s.file(t, "state/inflight"), stored.AppendTo(nil)[from:to]) {
		t.Fatal("inflight lacks the mark")
	}
	await(t, "Oncegate itself has sent what no broker had", func() bool { return s.kafka.end(unsent.topic) == 1 })
	s.recognisesAll(t, []retry{{unsent, 0}})
	if end := s.kafka.end(unanswered.topic); end != 1 {
		t.Errorf("the stored batch has %d copies", end)
	}
}

// checkFirstFormat checks a STATE_DIR of the first release. Oncegate warns of its files, and neither uses nor changes them.
func checkFirstFormat(t *testing.T, s *stage) {
	s.storesAgain(t, missed) // it may be a new message
	if count := strings.Count(s.Log(t), "*.journal files of 0.1.0"); count != 1 {
		t.Errorf("%d warnings of the files, want one", count)
	}
	s.stop(t)
	s.hasChangedNothing(t)
}
