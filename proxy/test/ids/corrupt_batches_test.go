package ids_test

import (
	"testing"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A batch is damaged on its way. Its new records must not get a new checksum, and must not be taken
// for stored ones.
func TestDamagedRuledBatch(t *testing.T) {
	t.Parallel()
	c := NewRuledRig(t).Dial(t)
	Expect(t, "first", c.Produce(ProduceRequest(9, 1, Plain(0, "a", Recent)))[0].Code, 0)
	for _, damage := range []byte("ax") {
		req := ProduceRequest(9, 1, Plain(0, "ab", Recent))
		b := req.Topics[0].Partitions[0].Records
		b[len(b)-2] = damage // the last value
		Expect(t, "damaged", c.Produce(req)[0].Code, 2)
	}
	Expect(t, "log end", c.End(0), 1)
}
