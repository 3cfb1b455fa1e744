package proxy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/test/batches"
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

// An idempotent producer has missed a success. Its retry comes after somebody has deleted the record key.
func TestRetryUndoesNoTombstone(t *testing.T) {
	inBothStores(t, func(t *testing.T, store func(*Config)) {
		r := newRig(t, store, ruled(keyed.Rule{Parts: "json:id"}))
		c := r.dial(t)
		request := func(h kmsg.RecordBatch, value []byte) *kmsg.ProduceRequest {
			h.FirstTimestamp, h.MaxTimestamp = recent, recent
			req := produceRequest(9, -1, plain(0, "x", recent))
			req.Topics[0].Partitions[0].Records = batches.Of(h, kmsg.Record{Key: []byte("k"), Value: value})
			return req
		}
		value := request(kmsg.RecordBatch{ProducerID: c.producerID()}, []byte(`{"id":1}`))
		expect(t, "value", c.produce(value), []answerOf{{0, 0, 0}})
		expect(t, "tombstone", r.dial(t).produce(request(batches.Plain(), nil)), []answerOf{{0, 0, 1}})
		expect(t, "retry", r.dial(t).produce(value), []answerOf{{0, 0, 0}})
		expect(t, "log end", r.direct(t).end(0), 2)
	})
}
