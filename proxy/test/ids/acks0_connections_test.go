package ids_test

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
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

// A client with acks=0 sends and closes. Its connection to the broker breaks before the writer has its first batch.
func TestFirstBatchWithoutAcksOutlivesABreak(t *testing.T) {
	t.Parallel()
	broker, release := NewBroker(t), make(chan struct{})
	var isHeld atomic.Bool
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		h, _ := wire.ParseRequestHeader(x.Request)
		if x.Key == kmsg.Metadata && string(h.ClientID) == "test" && !isHeld.Swap(true) {
			<-release
			x.Cut()
		}
		x.Pass()
	}))
	r := NewRigBefore(t, broker, []string{addr}, ByHeader, NotFilling)
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t)
	tell(c, "a", "b")
	Eventually(t, "Oncegate asks about the topic", isHeld.Load)
	s := r.TheSession(t)
	c.Conn.Close()
	Eventually(t, "the end is noticed", s.Client().Disconnected.Load)
	close(release)
	r.AwaitSessions(t, 0)
	Expect(t, "log", readPartition(r, t), "ab")
}

// Oncegate stops reading, as it does when Kafka refuses a batch with acks=0. The client must notice that at once, and not
// after the backlog is written. Otherwise it would lose all that it sends meanwhile.
func TestClientWithoutAcksNoticesTheEndAtOnce(t *testing.T) {
	t.Parallel()
	for name, asks := range map[string]bool{"it only writes": false, "it waits for metadata": true} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t, ByHeader)
			c := r.Dial(t)
			tell(c, "a")
			c.CaughtUp()
			held, release := r.HoldOne(kmsg.Produce)
			defer release()
			tell(c, "b")
			<-held
			if asks {
				c.Send(kmsg.NewPtrMetadataRequest())
				Eventually(t, "both requests are read", func() bool { return r.Sum(func(s *Session) int { return s.Counts().Queued }) == 2 })
			}
			r.SessionOf(t, c).Client().Conn.StopReading()
			var err error
			Eventually(t, "a write fails", func() bool {
				_, err = c.Conn.Write([]byte{0})
				return err != nil
			})
			Expect(t, "it fails only at its deadline", errors.Is(err, os.ErrDeadlineExceeded), false)
		})
	}
}

// A client with acks=0 moves to another broker, sends a request for two partitions, and closes that connection. Its writers
// wait for the requests that have arrived on the old one, so these must not wait for them.
func TestConnectionsWithoutAcksDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t, kfake.NumBrokers(2))
	for partition := range int32(2) {
		Expect(t, "broker 0 leads", broker.MoveTopicPartition(Topic, partition, 0), nil)
	}
	r := NewRigBefore(t, broker, broker.ListenAddrs(), func(c *proxy.Config) { c.BrokerCount, c.GiveUp, c.RaiseAcks0 = 2, time.Hour, true })
	dial := func(node int32) *Client { return r.DialAs(t, fmt.Sprint("127.0.0.1:", r.PortOf(node)), "test") }
	send := func(c *Client, value string) { c.Send(ProduceRequest(9, 0, Plain(0, value, 1), Plain(1, value, 1))) }
	old := dial(0)
	send(old, "a")
	old.CaughtUp()

	// The old session's reader stands still until the client has moved and gone.
	held, release := r.HoldOne(kmsg.Produce)
	send(old, "b")
	<-held
	old.Send(kmsg.NewPtrListGroupsRequest()) // it waits for the writer
	send(old, "c")
	moved := dial(1)
	send(moved, "d")
	s := r.SessionOf(t, moved)
	moved.Conn.Close()
	Eventually(t, "the end is noticed", s.Client().MissesRecorded.Load)
	Eventually(t, "its batches wait", func() bool { return r.Stats().Stamped.Load() == 6 })
	release()
	r.AwaitSessions(t, 1)
	Expect(t, "log", readPartition(r, t), "abcd")
}
