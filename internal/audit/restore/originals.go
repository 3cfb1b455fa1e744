package restore

import "math"

// A letter is a conflict if it differs from its original, which is the message because of which it was skipped. Kafka may have
// deleted the original, while a conflict that an earlier run has put back still has its id. Beside that one, each true repeat
// would look like a conflict. So it is not enough that the topic has the id.

// originals tells whether Kafka may have deleted the original of a letter that does not name its offset. That is so if both
// were written at about the same time.
type originals struct {
	compacted bool
	window    int64           // of the rule, in milliseconds
	oldest    map[int32]int64 // by partition, the timestamp of its first message; the lowest number if it has lost none
}

func newOriginals(compacted bool, window int64, wholePartitions []int32) *originals {
	o := &originals{compacted: compacted, window: window, oldest: make(map[int32]int64)}
	for _, partition := range wholePartitions {
		o.oldest[partition] = math.MinInt64
	}
	return o
}

// stored registers a message of the topic. Those of a partition must come in their order.
func (o *originals) stored(m message) {
	if _, isKnown := o.oldest[m.at.partition]; !isKnown {
		o.oldest[m.at.partition] = m.timestamp
	}
}

// keeps reports false if a letter names no offset, and its original may be gone.
func (o *originals) keeps(letter message) bool {
	if letter.at.offset >= 0 {
		return true
	}
	// Retention removes the start of a log, and the original is at most a window older than its letter.
	oldest, isKnown := o.oldest[letter.at.partition]
	return !o.compacted && isKnown && oldest < letter.timestamp-o.window
}
