package restore

import (
	"math"

	"github.com/oncegate/oncegate/internal/audit"
)

// A letter is a conflict if it differs from its original, which is the message because of which it was skipped. Kafka may have
// deleted the original, while a conflict that an earlier run has put back still has its id. Beside that one, each true repeat
// would look like a conflict. So it is not enough that the topic has the id.

// originals tells whether Kafka may have deleted the original of a letter that does not name its offset. That is so if both
// were written at about the same time.
type originals struct {
	compacted bool
	window    int64            // of the rule, in milliseconds
	oldest    map[int32]int64  // all later messages of a partition were read; the lowest number if it has lost none
	letters   map[sending]bool // a message that is among these may have been put back, so it is no original
	earliest  map[origin]int64 // the lowest timestamp of the other messages; only for letters that name no offset
}

// sending is what a letter shares with its copy, once it is put back.
type sending struct {
	id        [2]uint64
	timestamp int64
}

// origin is all that a letter without an offset tells of its original.
type origin struct {
	ruleID    [2]uint64
	partition int32
}

func newOriginals(compacted bool, window int64) *originals {
	o := &originals{compacted: compacted, window: window, oldest: make(map[int32]int64)}
	o.letters, o.earliest = make(map[sending]bool), make(map[origin]int64)
	return o
}

// firstMessages has each partition's message with the lowest offset that was read.
type firstMessages map[int32]message

func (f firstMessages) see(at place, timestamp int64) {
	if first, isKnown := f[at.partition]; !isKnown || at.offset < first.at.offset {
		f[at.partition] = message{at: at, timestamp: timestamp}
	}
}

// noteRead records how far back each partition is known. The ranges were read, and have all messages since the time from.
func (o *originals) noteRead(ranges []audit.Range, from int64, firsts firstMessages) {
	for _, r := range ranges {
		first, hasMessages := firsts[r.Partition]
		switch {
		case r.Start > r.LogStart: // it has lost nothing since then, but is not known to be whole
			o.oldest[r.Partition] = from - 1
		case r.LogStart == 0:
			o.oldest[r.Partition] = math.MinInt64
		case hasMessages:
			o.oldest[r.Partition] = first.timestamp
		}
	}
}

// expect registers a letter, also one that is too early to be selected.
func (o *originals) expect(letter message) {
	o.letters[sending{letter.id, letter.timestamp}] = true
	for _, id := range letter.ruleIDs {
		from := origin{id, letter.at.partition}
		if _, expected := o.earliest[from]; !expected && letter.at.offset < 0 {
			o.earliest[from] = math.MaxInt64
		}
	}
}

// stored registers a message of the topic.
func (o *originals) stored(m message) {
	for _, id := range m.ruleIDs {
		from := origin{id, m.at.partition}
		if earliest, expected := o.earliest[from]; expected && !o.letters[sending{m.id, m.timestamp}] {
			o.earliest[from] = min(earliest, m.timestamp)
		}
	}
}

// keeps reports false if a letter names no offset, and its original may be gone.
func (o *originals) keeps(letter message) bool {
	if letter.at.offset >= 0 {
		return true
	}
	if o.compacted {
		return false
	}
	// A message with its id that was sent no later, and was not skipped, is its original or lies before that.
	for _, id := range letter.ruleIDs {
		if earliest, isKnown := o.earliest[origin{id, letter.at.partition}]; isKnown && earliest <= letter.timestamp {
			return true
		}
	}
	// Retention removes the start of a log, and the original is at most a window older than its letter.
	oldest, isKnown := o.oldest[letter.at.partition]
	return isKnown && oldest < letter.timestamp-o.window
}

// wouldKeepCopy reports whether the topic, which has a letter's original, would also have a copy that an earlier run has put
// back. In the original's partition, that copy comes later. But Kafka cuts each partition by itself.
func (o *originals) wouldKeepCopy(letter message) bool {
	oldest, isKnown := o.oldest[letter.partition]
	return letter.partition == letter.at.partition || isKnown && oldest < letter.timestamp
}
