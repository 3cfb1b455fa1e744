package nonidempotent_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// No broker leads for longer than Oncegate tries. Java without idempotence then retries its batches backwards. With Kafka
// alone, they would have waited at the client, in their order.
func TestBatchesThatAreRetriedBackwardsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"delete", "compact"} {
		for _, outage := range []time.Duration{40 * time.Second, 5 * time.Minute} {
			t.Run(fmt.Sprint(policy, outage), func(t *testing.T) {
				InBubble(t, func(t *testing.T, b *Bubble) {
					r, c, sent := failInAnOutage(t, b, policy, outage)
					for _, req := range slices.Backward(sent) {
						Expect(t, "the retry", c.Produce(req)[0].Code, 0)
					}
					Expect(t, "log", r.Dial(t).Values(), "wabcd")
				})
			})
		}
	}
}

// The client has given those batches up. Kafka alone would never have got them.
func TestBatchesThatWereNeverSentWaitForARetry(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r, c, sent := failInAnOutage(t, b, "delete", 30*time.Second)
		Expect(t, "a new message", c.Produce(ProduceRequest(9, 1, Plain(0, "x", 9)))[0].Code, 0)
		Expect(t, "log", r.Dial(t).Values(), "wx")
		Expect(t, "a late retry", c.Produce(sent[2])[0].Code, 0)
		Expect(t, "log", r.Dial(t).Values(), "wxc")
	})
}

// failInAnOutage sends four values of one record key while no broker leads. It returns when that is over.
func failInAnOutage(t *testing.T, b *Bubble, policy string, outage time.Duration) (r *Rig, c *Client, sent []*kmsg.ProduceRequest) {
	r = b.NewRig(func(c *proxy.Config) { c.GiveUp, c.InDoubtTTL = 25*time.Second, 10*time.Minute })
	c = r.Dial(t)
	c.Conn.SetDeadline(time.Time{})
	setTopic(c, "cleanup.policy", policy)
	c.WarmUp()
	until := time.Now().Add(outage)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		return Refusal(req, wire.NotLeaderOrFollower), nil, time.Now().Before(until)
	})
	first := c.Next + 1
	for _, value := range "abcd" {
		time.Sleep(100*time.Millisecond + time.Millisecond)
		batch := Plain(0, string(value), time.Now().UnixMilli())
		batch.Keyed = true
		sent = append(sent, ProduceRequest(9, 1, batch))
		c.Send(sent[len(sent)-1])
		synctest.Wait()
	}
	for i, req := range sent {
		Expect(t, "the first attempt", AnswersOf(c.Receive(req, first+int32(i)))[0].Code, wire.NotLeaderOrFollower)
	}
	time.Sleep(time.Until(until))
	return r, c, sent
}
