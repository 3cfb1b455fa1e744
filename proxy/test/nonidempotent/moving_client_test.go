package nonidempotent_test

import (
	"fmt"
	"net"
	"testing"
	"time"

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

// Two partitions swap their leaders, and the client follows with more batches than a connection lets wait. Each connection
// must go on reading, since the other one waits for what has arrived there.
func TestClientSwapsTwoLeaders(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t, kfake.NumBrokers(2))
	lead := func(swapped int32) {
		for partition := range int32(2) {
			Expect(t, "election", broker.MoveTopicPartition(Topic, partition, partition^swapped), nil)
		}
	}
	lead(0)
	r := NewRigBefore(t, broker, broker.ListenAddrs(), func(c *proxy.Config) { c.BrokerCount, c.GiveUp = 2, time.Hour })
	var clients [2]*Client
	for node := range int32(2) {
		clients[node] = r.DialAs(t, fmt.Sprint("127.0.0.1:", r.PortOf(node)), "test")
		Expect(t, "before", clients[node].Produce(ProduceRequest(9, -1, Plain(node, "a", 1)))[0].Code, 0)
	}
	lead(1)

	// The sessions stand still until the backlogs have arrived.
	const backlog = 8
	sessions := []*Session{r.SessionOf(t, clients[0]), r.SessionOf(t, clients[1])}
	for _, s := range sessions {
		Expect(t, "buffer", s.Socket.(*net.TCPConn).SetReadBuffer(1<<20), nil)
		s.Client().Conn.Lock()
	}
	var requests [2]*kmsg.ProduceRequest
	var ids [2][]int32
	for node, c := range clients {
		Expect(t, "buffer", c.Conn.(*net.TCPConn).SetWriteBuffer(1<<20), nil)
		requests[node] = ProduceRequest(9, -1, Plain(int32(node^1), "a", 1))
		requests[node].Topics[0].Partitions[0].Records = BigBatch(-1, 50_000)
		for range backlog {
			ids[node] = append(ids[node], c.Send(requests[node]))
		}
	}
	for _, s := range sessions {
		s.Client().Conn.Unlock()
	}
	for node, c := range clients {
		for _, id := range ids[node] {
			Expect(t, "after", AnswersOf(c.Receive(requests[node], id))[0].Code, 0)
		}
	}
}
