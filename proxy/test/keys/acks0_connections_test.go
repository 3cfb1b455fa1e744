package keys_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A client with acks=0 sends its batches over several connections, while the first one waits at a slow broker. They keep
// their order, as they would if the broker did not have to wait for its replicas.
func TestOrderWithoutAcksAcrossConnections(t *testing.T) {
	t.Parallel()
	protections := map[string]func(*proxy.Config){"a rule": ByHeader, "raised acks": func(c *proxy.Config) { c.RaiseAcks0 = true }}
	for name, c := range map[string]struct {
		broker int32 // of the second connection
		client string
		want   string
	}{
		"one broker":              {0, "test", "abcd"},
		"there and back":          {1, "test", "abcd"},
		"control: another client": {0, "other", "bdac"},
	} {
		for protection, protect := range protections {
			t.Run(name+", "+protection, func(t *testing.T) {
				t.Parallel()
				InBubble(t, func(t *testing.T, b *Bubble) {
					broker := b.NewBroker(kfake.NumBrokers(2))
					Expect(t, "broker 0 leads", broker.MoveTopicPartition(Topic, 0, 0), nil)
					r := b.NewRigBefore(broker, broker.ListenAddrs(), Patient, protect, func(c *proxy.Config) { c.BrokerCount = 2 })
					dial := func(node int32, client string) *Client {
						return r.DialAs(t, fmt.Sprint("127.0.0.1:", r.PortOf(node)), client)
					}
					connections := []*Client{dial(0, "test"), dial(c.broker, c.client)}
					_, release := r.HoldOne(kmsg.Produce)
					for i, letter := range []string{"a", "b", "c", "d"} {
						tell(connections[i%2], letter)
						time.Sleep(100 * time.Millisecond)
					}
					release()
					for _, c := range connections {
						c.Conn.Close()
					}
					r.AwaitSessions(t, 0)
					Expect(t, "log", dial(0, "reader").Values(), c.want)
				})
			})
		}
	}
}
