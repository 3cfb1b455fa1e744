package nonidempotent_test

import (
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// replicas says whether a broker has enough of them in sync. If not, it refuses acks=all. It takes 20 ms for a request.
type replicas struct {
	mu       sync.Mutex
	areShort bool
	acksOne  int // requests
}

func withoutReplicas(r *Rig) *replicas {
	b := &replicas{areShort: true}
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		time.Sleep(20 * time.Millisecond)
		b.mu.Lock()
		defer b.mu.Unlock()
		acks := req.(*kmsg.ProduceRequest).Acks
		if acks == 1 {
			b.acksOne++
		}
		return Refusal(req, wire.NotEnoughReplicas), nil, acks == -1 && b.areShort
	})
	return b
}

// restore brings the replicas back, and returns how many requests have had acks=1 since the last call.
func (b *replicas) restore() (acksOne int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	acksOne, b.acksOne, b.areShort = b.acksOne, 0, false
	return acksOne
}

func raiseAlways(c *proxy.Config) { c.RaiseAcks0 = true }

// Each batch gets the answer that its own acks get from Kafka alone, whatever waits beside it.
func TestAcksBelongToTheirBatch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setting func(*proxy.Config)
		acks    []int16
	}{
		"acks=1 is not raised": {func(c *proxy.Config) { c.RaiseAcks = false }, []int16{1, 1, 1, -1}},
		"acks=0 is raised":     {raiseAlways, []int16{0, 0, -1, 0, 0, -1, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := b.NewRig(Patient, c.setting)
				withoutReplicas(r)
				run := func(client *Client, partition int32) (codes []int16, stored int64) {
					var all []*kmsg.ProduceRequest
					for i, acks := range c.acks {
						all = append(all, ProduceRequest(9, acks, Plain(partition, string(rune('a'+i)), Recent)))
					}
					for _, answers := range client.Burst(all...) {
						codes = append(codes, answers[0].Code)
					}
					return codes, client.End(partition)
				}
				wantCodes, wantStored := run(r.Direct(t), 0)
				Expect(t, "Kafka alone refuses acks=all", wantCodes[len(wantCodes)-1], wire.NotEnoughReplicas)
				codes, stored := run(r.Dial(t), 1)
				Expect(t, "error codes", codes, wantCodes)
				Expect(t, "records", stored, wantStored)
			})
		})
	}
}

// A steady client's acks=0 is raised again as soon as the replicas are back.
func TestAcksAreRaisedAgain(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(Patient, raiseAlways)
		broker, c := withoutReplicas(r), r.Dial(t)
		const count = 250
		stream := func() {
			for range count {
				c.Send(ProduceRequest(9, 0, Plain(0, "a", Recent)))
				time.Sleep(2 * time.Millisecond)
			}
		}
		stream()
		Expect(t, "batches were lowered", broker.restore() > 0, true)
		stream()
		broker.restore()
		stream()
		Expect(t, "later requests with acks=1", broker.restore(), 0)
		Expect(t, "records", c.End(0), 3*count)
	})
}
