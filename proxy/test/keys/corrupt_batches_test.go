package proxy

import "testing"

// A batch is damaged on its way. Its new records must not get a new checksum, and must not be taken
// for stored ones.
func TestDamagedKeyedBatch(t *testing.T) {
	t.Parallel()
	c := newKeyedRig(t).dial(t)
	expect(t, "first", c.produce(produceRequest(9, 1, plain(0, "a", recent)))[0].code, 0)
	for _, damage := range []byte("ax") {
		req := produceRequest(9, 1, plain(0, "ab", recent))
		b := req.Topics[0].Partitions[0].Records
		b[len(b)-2] = damage // the last value
		expect(t, "damaged", c.produce(req)[0].code, 2)
	}
	expect(t, "log end", c.end(0), 1)
}
