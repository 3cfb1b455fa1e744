package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/tier"
)

// A batch is too large to look into. Its retry is stored, whatever became of the original.
func TestRetryOfAVeryLargeBatch(t *testing.T) {
	tier.WithoutRace(t) // with it, decompressing 32 MiB takes longer than clients wait
	t.Parallel()
	small, large := produceValue(1, "1", -1, 1), produceValue(1, "1", -1, 33<<20)
	for name, c := range map[string]struct {
		req    *kmsg.ProduceRequest
		stored bool
		offset int64
	}{
		"not stored":           {large, false, 0},
		"stored":               {large, true, 2},
		"control: a small one": {small, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			client := errorRig(t, 7, c.stored).dial(t)
			expect(t, "answer", client.produce(c.req), []answerOf{{0, 7, -1}})
			expect(t, "retry", client.produce(c.req), []answerOf{{0, 0, c.offset}})
			expect(t, "log end", client.end(0), c.offset+2)
		})
	}
}
