package proxy

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/wire"
)

// Oncegate has restarted, and a leader has moved. A retry is still on its way to the former leader
// when the next batch arrives. The brokers can't list their producers, as with many services.
func TestNoBatchOvertakesARetryAfterARestart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ emulate, stored bool }{
		"control, stored":  {false, true},
		"control, missing": {false, false},
		"stored":           {true, true},
		"missing":          {true, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var change []func(*Config)
			if c.emulate {
				change = append(change, withoutIdempotence)
			}
			offered := kversion.V3_0_0()
			offered.SetMaxKeyVersion(int16(kmsg.DescribeProducers), -1)
			broker := newBroker(t, kfake.MaxVersions(offered))
			client, now := newRigBefore(t, broker, broker.ListenAddrs(), change...).dial(t), time.Now().UnixMilli()
			pid := client.producerID()
			batch := func(first int32, value string) *kmsg.ProduceRequest {
				return produceRequest(9, -1, testBatch{pid: pid, first: first, values: value, timestamp: now})
			}
			client.produce(batch(0, "a"))
			if c.stored {
				client.produce(batch(1, "b"))
			}
			r := newRigBefore(t, broker, broker.ListenAddrs(), change...)
			client = r.dial(t)
			t.Log(client.produce(batch(2, "c")))
			if c.emulate { // there may be a batch before this one, too
				expect(t, "held back", client.produce(batch(1, "b"))[0].code, wire.RequestTimedOut)
			}
			expect(t, "retry", client.produce(batch(1, "b")), []answerOf{{0, 0, 1}})
			expect(t, "the next batch", client.produce(batch(2, "c")), []answerOf{{0, 0, 2}})
			expect(t, "log", r.values(t), "abc")
		})
	}
}
