package nonidempotent_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// k=1 waits at a broker that hangs. The client keeps that connection, and writes k=2 to the new leader. k=1 must be
// stored first, so that it can't come behind k=2 later, for example after a kill.
func TestClientMovesToTheNewLeader(t *testing.T) {
	t.Parallel()
	for client, want := range map[string]string{"test": "12", "control: another client": "21"} {
		t.Run(client, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				broker := b.NewBroker(kfake.NumBrokers(2))
				Expect(t, "broker 0 leads", broker.MoveTopicPartition(Topic, 0, 0), nil)
				r := b.NewRigBefore(broker, broker.ListenAddrs()[1:], Patient, func(c *proxy.Config) { c.BrokerCount = 2 })
				held := make(chan struct{})
				broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
					close(held)
					return nil, nil, true
				})
				old := r.Dial(t)
				id := old.Send(produceValues("1"))
				<-held
				Expect(t, "broker 1 leads", broker.MoveTopicPartition(Topic, 0, 1), nil)
				c := r.DialAs(t, fmt.Sprint("127.0.0.1:", r.PortOf(1)), client)
				Expect(t, "k=2", c.Produce(produceValues("2"))[0].Code, 0)
				Expect(t, "k=1", AnswersOf(old.Receive(produceValues("1"), id))[0].Code, 0)
				Expect(t, "log", c.Values(), want)
			})
		})
	}
}
