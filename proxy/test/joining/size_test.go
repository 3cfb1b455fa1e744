package joining

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// Some consumers can't decompress more than 1 MiB. So Oncegate joins no more, however well the parts compress. A larger part
// goes alone. The parts have zstd's highest level, whose frames declare a window of 128 MiB.
func TestJoinedBatchesDecompressToOneMiB(t *testing.T) {
	t.Parallel()
	sizes := []int{300, 300, 300, 300, 300, 300, 300, 1500, 300, 300} // in KiB
	for name, change := range map[string]func(*proxy.Config){"no rule": withoutRules, "a rule": func(*proxy.Config) {}} {
		r, all := NewStrictRig(t, 1<<20, change), Singles(1, -1, "a b c d e f g h i j")
		for i, req := range all {
			record := kmsg.Record{Value: make([]byte, sizes[i]<<10), Headers: []kmsg.Header{{Key: "id", Value: []byte{'a' + byte(i)}}}}
			var b kmsg.RecordBatch
			b.ReadFrom(req.Topics[0].Partitions[0].Records)
			b.Attributes = int16(kgo.CodecZstd)
			req.Topics[0].Partitions[0].Records = batches.Encode(b, 1, batches.StreamedZstd(batches.Records(record), 27))
		}
		Expect(t, name+": offsets", offsetsOf(r.Dial(t).Burst(all...)), []int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9})

		fetch, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		fetch.Version, part.PartitionMaxBytes = 11, 1<<20
		fetch.Topics = []kmsg.FetchRequestTopic{{Topic: Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
		log := r.Direct(t).Ask(fetch).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
		var most int32
		for b, rest, ok := wire.CutBatch(log); ok; b, rest, ok = wire.CutBatch(rest) {
			h, _ := wire.PeekBatch(b)
			raw, err := kgo.DefaultDecompressor().Decompress(b[wire.BatchHeaderLen:], kgo.CodecZstd)
			if err != nil || h.RecordCount > 1 && len(raw) > 1<<20 {
				t.Errorf("%s: a batch of %d parts has %d bytes: %v", name, h.RecordCount, len(raw), err)
			}
			most = max(most, h.RecordCount)
		}
		Expect(t, name+": the most parts in a batch", most, 3)
	}
}
