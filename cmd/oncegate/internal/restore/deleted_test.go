package restore

import (
	"testing"

	"github.com/oncegate/oncegate/internal/audit"
)

// An original that Kafka has lost, or has never stored, must not pass for a deleted one.
func TestOnlyRetentionAndCompactionDeleteAnOriginal(t *testing.T) {
	const before, oldest, after = 1000, 2000, 3000
	for _, c := range []struct {
		cleanup                  string
		logStart, offset, sentAt int64
		want                     Deletion
	}{
		{"delete", 10, 9, before, Deleted},
		{"delete", 10, 15, after, NotDeleted},
		{"delete", 10, 20, after, NotDeleted},
		{"delete", 10, -1, before, ProbablyDeleted},
		{"delete", 10, -1, after, NotDeleted},
		{"delete", 0, -1, before, NotDeleted},
		{"compact", 0, 15, after, ProbablyDeleted},
		{"compact", 0, 20, after, NotDeleted},
	} {
		req := Request{Topic: &audit.Topic{Cleanup: c.cleanup, Ranges: []audit.Range{{LogStart: c.logStart, Start: c.logStart, End: 20}}}}
		chooser := req.newChooser()
		letter := message{ruleIDs: [][2]uint64{{1}}, at: place{0, c.offset}, timestamp: c.sentAt}
		chooser.expect(letter)
		first := message{at: place{0, c.logStart}, timestamp: oldest}
		chooser.stored(first)
		chooser.originals.noteRead(req.Topic.Ranges, wholeTopic, firstMessages{0: first})
		if got := req.deletionOf(chooser, &Letter{FirstOffset: c.offset}, letter); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
