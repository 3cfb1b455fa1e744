package keying

import (
	"testing"

	"github.com/oncegate/oncegate/dedup/keys"
)

func TestOtherContentInASlot(t *testing.T) {
	record := func(id uint64, sum uint16) keys.Record { return keys.Record{Key: keys.Key{id}, Sum: sum} }
	written := []keys.Record{record(1, 10), record(0, 20)}
	for name, c := range map[string]struct {
		logged keys.Record
		want   bool
	}{
		"the same":      {record(1, 10), false},
		"other content": {record(1, 11), true},
		"another id":    {record(2, 11), false},
		"no id":         {record(0, 21), false},
	} {
		if got := hasOtherContent([]keys.Record{c.logged}, written); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
