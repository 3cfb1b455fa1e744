package proxy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// A connector deletes a row and inserts it again. After a crash, it sends both once more. The tombstone
// has no id, so it is stored again. The row must not end up deleted.
func TestReplayedTombstoneUndoesNoValue(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		for _, idempotent := range []bool{false, true} {
			for way, rule := range []keyed.Rule{{Parts: "json:id"}, {Parts: "json:id"}, {By: records.ByHeader, Header: "id"}} {
				r, together := newRig(t, store, ruled(rule)), way == 1
				for range 2 {
					opts := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
					if !idempotent {
						opts = append(opts, kgo.DisableIdempotentWrite())
					}
					client := r.client(t, opts...)
					all := []*kgo.Record{kgo.KeyStringRecord("other", `{"id":1}`), {Key: []byte("k")}, kgo.KeyStringRecord("k", `{"id":2}`)}
					all[0].Headers, all[2].Headers = []kgo.RecordHeader{{Key: "id", Value: []byte("1")}}, []kgo.RecordHeader{{Key: "id", Value: []byte("2")}}
					for len(all) > 0 {
						n := 1
						if together {
							n = len(all)
						}
						expect(t, "error", client.ProduceSync(t.Context(), all[:n]...).FirstErr(), nil)
						all = all[n:]
					}
					client.Close()
				}
				var log []string
				for _, record := range r.readLog(t, int(r.direct(t).end(0))) {
					log = append(log, fmt.Sprintf("%s=%s", record.Key, record.Value))
				}
				expect(t, fmt.Sprint("log; idempotent ", idempotent, ", way ", way), strings.Join(log, " "), `other={"id":1} k= k={"id":2} k= k={"id":2}`)
				r.logged(t, "a repeat is stored again")
			}
		}
	})
}
