package nonidempotent_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/step/ask"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/upstream"
)

// A leader dies while it has a client's batch, or the question that Oncegate asks before it.
// The client has never asked for metadata, or only in a version without topic ids. It waits for
// wait.Limit, and Oncegate would give up after a minute. The batch goes to the new leader.
func TestLeaderDies(t *testing.T) {
	t.Parallel()
	const old = "old metadata"
	for name, at := range map[string]kmsg.Key{"batch": kmsg.Produce, "question": kmsg.Metadata, old: kmsg.Produce} {
		t.Run(name, func(t *testing.T) {
			broker := fake.Start(t, kfake.NumBrokers(2), kfake.SeedTopics(1, Topic))
			Expect(t, "broker 0 leads", broker.MoveTopicPartition(Topic, 0, 0), nil)
			r := NewRigBefore(t, broker, broker.ListenAddrs()[1:], func(c *proxy.Config) { c.BrokerCount, c.GiveUp = 2, time.Minute })
			held, dead := make(chan struct{}), make(chan struct{})
			broker.ControlKey(int16(at), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if m, ok := req.(*kmsg.MetadataRequest); ok && (len(m.Topics) == 0 || broker.CurrentNode() != 0) {
					return nil, nil, false
				}
				broker.DropControl()
				close(held)
				fake.Hold(broker, dead)
				return nil, errors.New("it is dead"), true
			})
			c, req := r.Dial(t), ProduceRequest(7, 1, Plain(0, "a", 7))
			if name == old {
				c.Ask(upstream.AboutTopics(ask.WithTopicIDs-1, []string{Topic}))
			}
			id := c.Send(req)
			<-held
			if name == old {
				Eventually(t, "Oncegate knows the leader", func() bool {
					r.Config.Cluster.Refresh()
					_, known := r.Config.Cluster.Leader(Topic, 0)
					return known
				})
			}
			Expect(t, "broker 0 dies", broker.RemoveNode(0), nil)
			close(dead)
			Expect(t, "answer", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 0}})
		})
	}
}
