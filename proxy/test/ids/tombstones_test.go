package ids_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// A connector deletes a row and inserts it again. After a crash, it sends both once more. The tombstone
// has no id, so it is stored again. The row must not end up deleted.
func TestReplayedTombstoneUndoesNoValue(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, idempotent := range []bool{false, true} {
			for way, rule := range []idtable.Rule{{Parts: "json:id"}, {Parts: "json:id"}, {By: records.ByHeader, Header: "id"}} {
				r, together := NewRig(t, store, Ruled(rule)), way == 1
				for range 2 {
					opts := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
					if !idempotent {
						opts = append(opts, kgo.DisableIdempotentWrite())
					}
					client := r.Client(t, opts...)
					all := []*kgo.Record{kgo.KeyStringRecord("other", `{"id":1}`), {Key: []byte("k")}, kgo.KeyStringRecord("k", `{"id":2}`)}
					all[0].Headers, all[2].Headers = []kgo.RecordHeader{{Key: "id", Value: []byte("1")}}, []kgo.RecordHeader{{Key: "id", Value: []byte("2")}}
					for len(all) > 0 {
						n := 1
						if together {
							n = len(all)
						}
						Expect(t, "error", client.ProduceSync(t.Context(), all[:n]...).FirstErr(), nil)
						all = all[n:]
					}
					client.Close()
				}
				var log []string
				for _, record := range r.ReadLog(t, int(r.Direct(t).End(0))) {
					log = append(log, fmt.Sprintf("%s=%s", record.Key, record.Value))
				}
				Expect(t, fmt.Sprint("log; idempotent ", idempotent, ", way ", way), strings.Join(log, " "), `other={"id":1} k= k={"id":2} k= k={"id":2}`)
				r.Logged(t, "a repeat is stored again")
			}
		}
	})
}

// An idempotent producer has missed a success. Its retry comes after somebody has deleted the record key.
func TestRetryUndoesNoTombstone(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, store, Ruled(idtable.Rule{Parts: "json:id"}))
		c := r.Dial(t)
		request := func(h kmsg.RecordBatch, value []byte) *kmsg.ProduceRequest {
			h.FirstTimestamp, h.MaxTimestamp = Recent, Recent
			req := ProduceRequest(9, -1, Plain(0, "x", Recent))
			req.Topics[0].Partitions[0].Records = batches.Of(h, kmsg.Record{Key: []byte("k"), Value: value})
			return req
		}
		value := request(kmsg.RecordBatch{ProducerID: c.ProducerID()}, []byte(`{"id":1}`))
		Expect(t, "value", c.Produce(value), []Answer{{0, 0, 0}})
		Expect(t, "tombstone", r.Dial(t).Produce(request(batches.Plain(), nil)), []Answer{{0, 0, 1}})
		Expect(t, "retry", r.Dial(t).Produce(value), []Answer{{0, 0, 0}})
		Expect(t, "log end", r.Direct(t).End(0), 2)
	})
}
