package ids_test

import (
	"fmt"
	"testing"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// A batch has a new id, and one that is pending in another Oncegate's slot, which is full without it. So the batch needs a
// second slot before its first is filled. That must not cost a producer id each time.
func TestPendingIDsOfAnotherOncegateCostNoProducerIDs(t *testing.T) {
	t.Parallel()
	const rounds = 8
	server := redis.Start(t)
	one := NewStrictRig(t, 1<<20, Sharing(t, server))
	other := beside(t, one.Rig, Sharing(t, server)).Dial(t)
	for i := range rounds {
		RefuseOnce(one, InDoubt)
		Expect(t, "the first attempt", one.Dial(t).Produce(rows(fmt.Sprintf("a=1#a%d b=1#b%d", i, i)))[0].Code, InDoubt)
		Expect(t, "a part of it", other.Produce(rows(fmt.Sprintf("b=1#b%d", i)))[0].Code, 0)
		Expect(t, "the other batch", other.Produce(rows(fmt.Sprintf("a=1#a%d c=1#c%d", i, i)))[0].Code, 0)
	}
	producers := make(map[int64]bool)
	for _, record := range one.ReadLog(t, 3*rounds) {
		if string(record.Key) == "c" {
			producers[record.ProducerID] = true
		}
	}
	if len(producers) == 0 || len(producers) > 2 {
		t.Errorf("%d batches have %d producer ids", rounds, len(producers))
	}
}
