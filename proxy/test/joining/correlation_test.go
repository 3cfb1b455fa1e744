package joining

import (
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// A proxy in front of Kafka may find a response's request by its correlation id.
func TestJoinedBatchesHaveDifferentCorrelationIDs(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var ids []int32
	broker := NewBroker(t)
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if h, err := wire.ParseRequestHeader(x.Request); err == nil && x.Key == kmsg.Produce {
			mu.Lock()
			ids = append(ids, h.CorrelationID)
			mu.Unlock()
		}
		x.Pass()
	}))
	r := NewRigThrough(t, broker, addr, ByHeader)
	c := r.Dial(t)
	c.Burst(Singles(-1, -1, "a b")...)
	Eventually(t, "the first are stored", func() bool { return r.Values(t) == "ab" })
	c.Burst(Singles(-1, -1, "c d")...)
	Eventually(t, "the last are stored", func() bool { return r.Values(t) == "abcd" })

	mu.Lock()
	defer mu.Unlock()
	seen := make(map[int32]bool)
	for _, id := range ids {
		if seen[id] {
			t.Fatalf("the Produce requests have the correlation ids %v", ids)
		}
		seen[id] = true
	}
}
