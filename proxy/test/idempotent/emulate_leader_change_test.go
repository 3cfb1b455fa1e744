package idempotent_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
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
			var change []func(*proxy.Config)
			if c.emulate {
				change = append(change, WithoutIdempotence)
			}
			offered := kversion.V3_0_0()
			offered.SetMaxKeyVersion(int16(kmsg.DescribeProducers), -1)
			broker := NewBroker(t, kfake.MaxVersions(offered))
			client, now := NewRigBefore(t, broker, broker.ListenAddrs(), change...).Dial(t), time.Now().UnixMilli()
			pid := client.ProducerID()
			batch := func(first int32, value string) *kmsg.ProduceRequest {
				return ProduceRequest(9, -1, Batch{PID: pid, First: first, Values: value, Timestamp: now})
			}
			client.Produce(batch(0, "a"))
			if c.stored {
				client.Produce(batch(1, "b"))
			}
			r := NewRigBefore(t, broker, broker.ListenAddrs(), change...)
			client = r.Dial(t)
			t.Log(client.Produce(batch(2, "c")))
			if c.emulate { // there may be a batch before this one, too
				Expect(t, "held back", client.Produce(batch(1, "b"))[0].Code, wire.RequestTimedOut)
			}
			Expect(t, "retry", client.Produce(batch(1, "b")), []Answer{{0, 0, 1}})
			Expect(t, "the next batch", client.Produce(batch(2, "c")), []Answer{{0, 0, 2}})
			Expect(t, "log", r.Values(t), "abc")
		})
	}
}
