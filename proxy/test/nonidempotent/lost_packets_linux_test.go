package nonidempotent_test

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// The packets of a connection to the broker get lost, with the value "b" in them. The client gives up, retries it, and writes
// "c". Then the packets get through again. With Kafka alone, the kernel still delivers the first attempt.
func TestMarkedBatchInLostPackets_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for name, want := range map[string]string{"Oncegate": "abc", "control": "abcb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker, writing := compacted(t, NewBroker(t)), make(chan net.Conn, 10)
			addr := tap.Before(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
				tap.EachRequest(func(x *tap.Exchange) {
					if x.Key == kmsg.Produce {
						writing <- client
					}
					x.Pass()
				})(client, server)
			})
			r := NewRigThrough(t, broker, addr, Patient)
			if name == "control" {
				r.BrokerAddr = addr
			}
			first := r.Dial(t)
			first.Produce(keyed(1, "a"))
			lossy, began := <-writing, time.Now()
			tap.Vanish(t, lossy)
			first.Send(keyed(1, "b"))
			time.Sleep(overdue)
			first.Conn.Close()

			second := r.Dial(t)
			Expect(t, "the retry", second.Produce(keyed(1, "b")), []Answer{{0, 0, 1}})
			Expect(t, "the next value", second.Produce(keyed(1, "c")), []Answer{{0, 0, 2}})
			tap.Reappear(t, lossy)
			time.Sleep(time.Since(began) + time.Second) // the kernel doubles its pause after each attempt
			Expect(t, "log", r.Direct(t).Values(), want)
		})
	}
}
