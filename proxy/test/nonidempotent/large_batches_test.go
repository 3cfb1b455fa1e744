package nonidempotent_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// A batch is too large to look into. Its retry is stored, whatever became of the original.
func TestRetryOfAVeryLargeBatch_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t) // with the race detector, decompressing 32 MiB takes longer than clients wait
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
			r := ErrorRig(t, InDoubt, c.stored)
			client := r.Dial(t)
			Expect(t, "answer", client.Produce(c.req), []Answer{{0, InDoubt, -1}})
			r.ForgetChains()
			Expect(t, "retry", client.Produce(c.req), []Answer{{0, 0, c.offset}})
			Expect(t, "log end", client.End(0), c.offset+2)
		})
	}
}
