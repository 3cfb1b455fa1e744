package nonidempotent_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/upstream"
)

// distantConn is a connection whose Produce requests take a while.
type distantConn struct {
	net.Conn
	isUsed atomic.Bool
}

func (*distantConn) Unacknowledged() int { return 0 }
func (*distantConn) PeerClosed() bool    { return false }

func (c *distantConn) Write(b []byte) (int, error) {
	c.isUsed.Store(true)
	if h, err := wire.ParseRequestHeader(b[frame.LengthPrefix:]); err == nil && h.Key == int16(kmsg.Produce) {
		time.Sleep(20 * time.Millisecond)
	}
	return c.Conn.Write(b)
}

// A client writes to two brokers, and a leader moves from one to the other. The client is connected there, so with Kafka
// alone it would not wait for TLS and a login.
func TestElectionWaitsForNoHandshake(t *testing.T) {
	t.Parallel()
	const slow = 2 * time.Second
	for name, c := range map[string]struct {
		handshake time.Duration
		standbys  int
		areClosed bool
	}{
		"slow handshakes":              {slow, 2, false},
		"quick ones need no standby":   {slow / 20, 0, false},
		"control: standbys are closed": {slow, 2, true},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				broker := b.NewBroker(kfake.NumBrokers(2))
				opened := make(chan *distantConn, 100)
				dial := func(_ context.Context, addr string) (net.Conn, error) {
					time.Sleep(c.handshake)
					conn, err := b.Dial(addr)
					distant := &distantConn{Conn: conn}
					opened <- distant
					return distant, err
				}
				up := upstream.Config{Brokers: broker.ListenAddrs()[:1], Network: dial}
				r := StartRig(t, up, broker, Patient, func(c *proxy.Config) { c.Network, c.BrokerCount = b.Listen, 2 })
				r.Network = func(_ context.Context, addr string) (net.Conn, error) { return b.Dial(addr) } // for the clients
				var clients []*Client
				for node := range int32(2) {
					Expect(t, "moving the leader", broker.MoveTopicPartition(Topic, node, node), nil)
					clients = append(clients, r.DialAs(t, fmt.Sprint("127.0.0.1:", r.PortOf(node)), "test"))
					Expect(t, "error", clients[node].Produce(ProduceRequest(10, -1, Plain(node, "a", Recent)))[0].Code, 0)
				}
				time.Sleep(3 * slow)
				standbys := 0
				for len(opened) > 0 {
					if conn := <-opened; !conn.isUsed.Load() {
						standbys++
						if c.areClosed {
							conn.Close()
						}
					}
				}
				Expect(t, "connections that stand by", standbys, c.standbys)

				Expect(t, "the election", broker.MoveTopicPartition(Topic, 0, 1), nil)
				began := time.Now()
				Expect(t, "answer", clients[0].Produce(ProduceRequest(10, -1, Plain(0, "b", Recent))), []Answer{{0, 0, 1}})
				Expect(t, "it has waited for a slow handshake", time.Since(began) >= slow, c.areClosed)
			})
		})
	}
}
