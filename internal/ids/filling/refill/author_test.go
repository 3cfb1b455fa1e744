package refill

import (
	"testing"

	"github.com/oncegate/oncegate/dedup/compared"
	"github.com/oncegate/oncegate/dedup/ids"
)

func TestWhatARecordDoesToItsEntry(t *testing.T) {
	id := &ID{Place: ids.Place{Partition: 1, Offset: 7, Sum: 1}, At: 900}
	storedAt := func(partition int32, offset int64) ids.Held {
		return ids.Held{Stored: true, Place: ids.Place{Partition: partition, Offset: offset, Sum: 2}}
	}
	same := ids.Held{Stored: true, Place: id.Place}
	ofOtherParts := ids.Held{Stored: true, Place: ids.Place{Partition: 1, Offset: 7, LongSum: compared.Digest(1, 1, true)}}
	renewed, left := Change{Place: id.Place, Until: 1400}, Change{IsLeft: true}
	stranger, twin := Author{Observes: true}, Author{Observes: true, OwnsClaims: true, OwnsWindows: true}
	for name, c := range map[string]struct {
		by      Author
		held    ids.Held
		isEarly bool
		want    Change
	}{
		"a newer claim lives for its own window": {held: ids.Held{At: 950}, want: Change{Place: id.Place, Until: 1450}},
		"an older claim lives for the record's":  {held: ids.Held{At: 100}, want: renewed},
		"its own entry stays":                    {held: storedAt(1, 7)},
		"also without an offset":                 {held: storedAt(1, -1)},
		"unless it may have a shorter window":    {held: same, isEarly: true, want: renewed},
		"not after a whole window of this rule":  {by: Author{HasChecked: true, OwnsWindows: true}, held: same, isEarly: true},
		"other digests stay":                     {held: ofOtherParts},
		"also when the entry is renewed":         {held: ofOtherParts, isEarly: true, want: Change{Place: ofOtherParts.Place, Until: 1400}},
		"an unknown offset is filled in":         {held: storedAt(1, -1), isEarly: true, want: Change{Place: storedAt(1, 7).Place, Until: 1400}},
		"another copy changes nothing":           {held: storedAt(0, 3), isEarly: true},
		"nor one behind the stored one":          {held: storedAt(1, 3), isEarly: true},
		"nor one that has just come":             {held: storedAt(0, 3)},

		"an observer leaves another's claim":     {by: stranger, held: ids.Held{At: 100}, want: left},
		"and an entry of an unknown window":      {by: stranger, held: same, isEarly: true, want: left},
		"and one with other digests":             {by: twin, held: ofOtherParts, isEarly: true, want: left},
		"an entry that is right does not count":  {by: stranger, held: same},
		"with equal terms, it overrules a claim": {by: twin, held: ids.Held{At: 100}, want: renewed},
		"with equal terms, it renews an entry":   {by: twin, held: same, isEarly: true, want: renewed},
	} {
		c.by.Renews = 500
		if got := c.by.Overrule(id, c.held, c.isEarly); got != c.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
