package writer

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/proxy/writer/core"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// Whoever has sent a batch, its owner must learn that it can still vanish with its leader.
func TestABatchAboveTheHighWatermarkIsOnlyAtItsLeader(t *testing.T) {
	t.Parallel()
	batch := batches.Of(batches.Plain(), kmsg.Record{Value: []byte("a")})
	for _, origin := range []core.Origin{core.Fresh, core.Inherited, core.Refill} {
		for _, isUncommitted := range []bool{false, true} {
			b := wanted{Origin: origin, Records: 1}
			r, ok := b.response(kafkalog.Found{Batch: batch, IsUncommitted: isUncommitted})
			if !ok || r.Code != 0 || r.AtLeader != isUncommitted {
				t.Errorf("origin %v, uncommitted: %t; the response is %+v", origin, isUncommitted, r)
			}
		}
	}
}
