package joining

import (
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// Kafka is 20 ms away, and a client sends a request every 3 ms. A batch for an idle partition goes at once, unless its
// response would have to wait for an earlier batch that has not left yet. Then the two leave together.
func TestPartitionsLeaveTogether(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		partitions []int32 // of the client's requests
		want       []int   // how many partitions each request upstream has
	}{
		"behind a batch that waits": {[]int32{0, 0, 1}, []int{1, 2}},
		"control: none waits":       {[]int32{0, 1, 0}, []int{1, 1, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			InBubble(t, func(t *testing.T, b *Bubble) {
				broker, sizes := b.NewBroker(), make(chan int, 10)
				addr := b.ListenBefore(broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
					if asked := new(wire.Produce); x.Key == kmsg.Produce && asked.Peek(x.Request) == nil {
						sizes <- len(asked.Partitions)
						time.Sleep(20 * time.Millisecond)
					}
					x.Pass()
				}))
				r := b.NewRigBefore(broker, []string{addr}, ByHeader)
				r.BrokerAddr = r.Addr().String()
				client, next := r.Dial(t), 0
				request := func(partition int32) *kmsg.ProduceRequest {
					next++
					return ProduceRequest(9, -1, WithIDs(partition, strconv.Itoa(next)))
				}
				for partition := range int32(2) { // the writers learn the round trip
					client.Produce(request(partition))
				}
				var ids []int32
				for _, partition := range c.partitions {
					ids = append(ids, client.Send(request(partition)))
					time.Sleep(3 * time.Millisecond)
				}
				for _, id := range ids {
					Expect(t, "error", AnswersOf(client.Receive(ProduceRequest(9, -1), id))[0].Code, 0)
				}
				var got []int
				for len(sizes) > 0 {
					got = append(got, <-sizes)
				}
				Expect(t, "partitions in each request", got, append([]int{1, 1}, c.want...))
			})
		})
	}
}
