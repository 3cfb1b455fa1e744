package restore

import (
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
)

// Index says where a dead-letter topic has flagged letters and decisions. Nearly all its other letters are true repeats, so most
// passes can leave those out. Surveys of different topics may share one.
type Index struct {
	topics map[string]*indexed
	ends   map[int32]int64 // by partition: all before this offset was added
}

// indexed is what an Index knows of one topic's letters.
type indexed struct {
	flagged      stretches
	earliest     int64        // the lowest timestamp of the other letters
	decidedUnder *config.Rule // the rule of the last decision; nil if there is none
}

// NewIndex returns an empty index.
func NewIndex() *Index { return &Index{make(map[string]*indexed), make(map[int32]int64)} }

func (x *Index) of(topic string) *indexed {
	if x.topics[topic] == nil {
		x.topics[topic] = &indexed{earliest: never}
	}
	return x.topics[topic]
}

// AddLetter takes each letter.
func (x *Index) AddLetter(l *deadletter.Letter, at audit.Place) {
	if one := x.of(l.Topic); l.IsFlagged {
		one.flagged.addPlace(at)
	} else {
		one.earliest = min(one.earliest, l.Timestamp)
	}
}

// AddDecision takes each decision.
func (x *Index) AddDecision(d *deadletter.Decision, at audit.Place) {
	one := x.of(d.Topic)
	one.flagged.addPlace(at)
	if rule := ruleOf(d); rule != nil {
		one.decidedUnder = rule
	}
}

// NoteRead records that all of a dead-letter topic was added.
func (x *Index) NoteRead(letters *audit.Topic) {
	for _, r := range letters.Ranges {
		x.ends[r.Partition] = max(x.ends[r.Partition], r.End)
	}
}
