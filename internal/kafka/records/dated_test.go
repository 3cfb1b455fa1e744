package records

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/batches"
)

func TestASearchByTimeReachesADatedBatch(t *testing.T) {
	t.Parallel()
	const now = 5000
	for name, c := range map[string]struct{ made, maxTimestamp, want int64 }{
		"old":               {1000, 1000, 1000},
		"old, from sarama":  {1000, -1, 1000},
		"without timestamp": {-1, -1, -1},
		"ahead":             {9000, 9000, now},
	} {
		raw := batches.Of(kmsg.RecordBatch{FirstTimestamp: c.made, MaxTimestamp: c.maxTimestamp}, kmsg.Record{Value: []byte("a")})
		b, err := Open(raw)
		if err != nil {
			t.Fatal(err)
		}
		dated, err := b.Dated(now, "")
		if err != nil || SearchTime(dated) != c.want || SearchTime(raw) != c.made {
			t.Errorf("%s: %d with a date, and %d without: %v", name, SearchTime(dated), SearchTime(raw), err)
		}
	}
}
