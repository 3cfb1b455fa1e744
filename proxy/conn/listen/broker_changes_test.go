package listen_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/upstream"
)

// changingRig has three brokers, and ports for ten.
func changingRig(t *testing.T, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	broker := NewBroker(t, kfake.NumBrokers(3))
	r := NewRigBefore(t, broker, broker.ListenAddrs(), append(change, func(c *proxy.Config) {
		c.BrokerBase, c.BrokerCount = kafka.Ports(t, 10), 10
		// kfake leaves the connections of a removed broker open and silent. A client that
		// knows only this address would stay on them.
		c.GiveUp = 500 * time.Millisecond
	})...)
	r.BrokerAddr = r.Addr().String()
	return r
}

// oldVersions returns the versions of a client that asks for metadata without topic ids.
func oldVersions() *kversion.Versions {
	v := kversion.V2_6_0()
	v.SetMaxKeyVersion(int16(kmsg.Metadata), 4)
	return v
}

// A real client continues while brokers are added, removed, and come back at other addresses.
// It does so with its own producer id and without, and on a topic with keys. Every record is stored once and in order,
// and each broker with a partition is reached at its own port.
func TestBrokersChangeUnderAClient(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string][]kgo.Opt{
		"tracked":                    nil,
		"tracked, without topic ids": {kgo.MaxVersions(oldVersions())},
		"stamped":                    {kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1)},
		"with keys":                  nil,
		"stamped, with keys":         {kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := changingRig(t, func(c *proxy.Config) {
				if strings.HasSuffix(name, "with keys") {
					ByContent(c)
				}
			})
			var unread unreadResponses
			client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(r.BrokerAddr), kgo.DefaultProduceTopic(Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
				kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(200*time.Millisecond), kgo.Dialer(unread.dial))...)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
			defer cancel()
			var sent atomic.Int64
			done, ended := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(ended)
				for i := 0; ; i++ {
					select {
					case <-done:
						return
					default:
					}
					record := &kgo.Record{Partition: int32(i % Partitions), Value: []byte(strconv.Itoa(i))}
					if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
						t.Errorf("record %d: %v", i, err)
						return
					}
					sent.Store(int64(i + 1))
				}
			}()
			more := func(what string) {
				t.Helper()
				until := sent.Load() + 40
				Eventually(t, "records are stored "+what, func() bool { return sent.Load() >= until })
			}
			change := func(what string, f func() error) {
				t.Helper()
				if err := f(); err != nil {
					t.Fatalf("%s: %v", what, err)
				}
				more(what)
			}
			leads := func(node int32) func() error {
				return func() error {
					for p := range int32(Partitions) {
						if err := r.Broker.MoveTopicPartition(Topic, p, node); err != nil {
							return err
						}
					}
					return nil
				}
			}
			add := func(node int32) func() error {
				return func() error {
					if _, _, err := r.Broker.AddNode(node, 0); err != nil {
						return err
					}
					// A client without idempotence gets no error that would make it ask.
					_, err := client.Request(ctx, kmsg.NewPtrMetadataRequest())
					return err
				}
			}
			more("at first")
			change("with broker 7 added", add(7))
			change("by broker 7 alone", leads(7))
			change("with broker 1 removed", func() error { return r.Broker.RemoveNode(1) })
			port := r.PortOf(7)
			change("with broker 7 removed", func() error {
				if err := leads(0)(); err != nil {
					return err
				}
				if err := r.Broker.RemoveNode(7); err != nil {
					return err
				}
				r.BreakUpstreams(7)
				return nil
			})
			change("with broker 7 at another address", func() error {
				if err := add(7)(); err != nil {
					return err
				}
				return leads(7)()
			})
			close(done)
			<-ended
			if again := r.PortOf(7); again != port || port != r.Config.BrokerBase+7 {
				t.Errorf("broker 7 was at port %d, and is at %d, from %d on", port, again, r.Config.BrokerBase)
			}
			r.Logged(t, "a broker has a new address")
			excused := 0
			if name == "stamped" { // without an id, the retry of an unread success is a new message
				excused = int(unread.count.Load())
			}
			checkStored(t, r, int(sent.Load()), excused)
		})
	}
}

// unreadResponses counts the Produce responses that have reached a client, and that it has not read. franz-go closes its
// connections to a broker as soon as that is missing from the metadata.
type unreadResponses struct{ count atomic.Int64 }

func (u *unreadResponses) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &countingConn{TCPConn: conn.(*net.TCPConn), unread: u}, nil
}

type countingConn struct {
	*net.TCPConn
	unread   *unreadResponses
	produces atomic.Bool
}

func (c *countingConn) Write(request []byte) (int, error) {
	c.produces.Store(kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Produce)
	return c.TCPConn.Write(request)
}

func (c *countingConn) Close() error {
	// From now on, the kernel refuses what arrives.
	_, _ = c.CloseRead(), c.CloseWrite()
	if c.produces.Load() && peer.Unread(c.TCPConn) > 0 {
		c.unread.count.Add(1)
	}
	return c.TCPConn.Close()
}

// checkStored fails unless each partition holds its records once and in order. Up to excused records may be there twice.
func checkStored(t *testing.T, r *Rig, sent, excused int) {
	t.Helper()
	got := make([][]int, Partitions)
	for _, record := range r.ReadLog(t, sent) {
		i, _ := strconv.Atoi(string(record.Value))
		got[record.Partition] = append(got[record.Partition], i)
	}
	for p := range got {
		var want []int
		for i := p; i < sent; i += Partitions {
			want = append(want, i)
		}
		once := slices.Compact(slices.Clone(got[p]))
		excused -= len(got[p]) - len(once)
		if !slices.Equal(once, want) || excused < 0 {
			t.Errorf("partition %d holds %v", p, got[p])
		}
	}
}

// The cluster is replaced by an empty one while no producer is connected, and it gives out the
// same producer ids again. The first request after that is Produce: its batch is stored.
func TestClusterIsReplaced(t *testing.T) {
	t.Parallel()
	for _, id := range []string{"same", "other"} {
		for _, consumer := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s id, slow consumer=%v", id, consumer), func(t *testing.T) {
				port := FreePort(t)
				broker := ClusterAt(t, port, "same")
				r := NewRigBefore(t, broker, broker.ListenAddrs())
				left := int64(0)
				if consumer { // it reads nothing, so it does not notice that the broker stops
					r.Dial(t).Send(r.AnswerFetches(20 << 20))
					Eventually(t, "its answer is being written", func() bool {
						return r.Sum(func(s *Session) int { return int(s.Written.Load()) }) > 20<<20
					})
					left = 1
				}
				req := ProduceRequest(9, -1, Batch{PID: 0, Count: 1})
				c := r.Dial(t)
				c.ProducerID() // here Produce is not the first request
				Expect(t, "former cluster", c.Produce(req), []Answer{{0, 0, 0}})
				c.Conn.Close()
				Eventually(t, "its session ends", func() bool { return r.Stats().Connections.Load() == left })
				ReplaceCluster(t, broker, port, id)
				c = r.Dial(t)
				Expect(t, "new cluster", c.Produce(req), []Answer{{0, 0, 0}})
				Expect(t, "log end", c.End(0), 1)
			})
		}
	}
}

// Every bootstrap address is tried, whichever of them works.
func TestAllBootstrapAddressesAreTried(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	dead := func() string { return fmt.Sprintf("127.0.0.1:%d", FreePort(t)) }
	for place := range 3 {
		addrs := []string{dead(), dead(), dead()}
		addrs[place] = broker.ListenAddrs()[0]
		r := NewRigBefore(t, broker, addrs)
		r.BrokerAddr = r.Addr().String()
		for range 2 {
			c := r.Dial(t)
			Expect(t, fmt.Sprintf("the address at place %d", place), c.Produce(ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1}))[0].Code, 0)
		}
	}
}

// The first bootstrap address accepts connections but never answers. Clients can start all the
// same, as they could without Oncegate.
func TestBootstrapThatHangs(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	hangs, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer hangs.Close()
	r := NewRigBefore(t, broker, []string{hangs.Addr().String(), broker.ListenAddrs()[0]}, func(c *proxy.Config) {
		c.Dialer = upstream.NewDialer(upstream.Config{Brokers: c.Bootstrap, DialTimeout: time.Minute, Log: c.Log}) // nobody may wait for it
	})
	r.BrokerAddr = r.Addr().String()
	for range 3 {
		c, req := r.Dial(t), kmsg.NewPtrInitProducerIDRequest()
		id := c.Send(req)
		c.Conn.SetDeadline(time.Now().Add(5 * time.Second))
		Expect(t, "error", c.Receive(req, id).(*kmsg.InitProducerIDResponse).ErrorCode, 0)
	}
}

// UPSTREAM_BROKERS names Oncegate itself. Oncegate must log that instead of connecting to
// itself for ever.
func TestUpstreamIsOncegateItself(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	self := fmt.Sprintf("127.0.0.1:%d", FreePort(t))
	r := NewRigBefore(t, broker, []string{broker.ListenAddrs()[0], self}, func(c *proxy.Config) { c.Listen, c.Bootstrap = self, []string{self} })
	r.BrokerAddr = self
	c := r.Dial(t)
	c.SendQuietly(kmsg.NewPtrApiVersionsRequest())
	c.MustBeClosed()
	Eventually(t, "the log says so", func() bool {
		return r.Logs.Filter(func(e observer.LoggedEntry) bool {
			return strings.Contains(fmt.Sprint(e.ContextMap()["error"]), "Oncegate itself listens there")
		}).Len() > 0
	})
	if n := r.Stats().Connections.Load(); n > 2 {
		t.Errorf("%d connections", n)
	}
}

// The brokers' listeners use the host of the bootstrap listener, which is loopback by default.
func TestListenersStayOnTheirHost(t *testing.T) {
	t.Parallel()
	r := changingRig(t)
	all := r.Listeners.Brokers()
	for _, b := range all {
		if host, _, _ := net.SplitHostPort(b.Listens.String()); host != "127.0.0.1" {
			t.Errorf("the listener for broker %d is on %s", b.ID, host)
		}
	}
	if len(all) != 3 {
		t.Errorf("%d listeners", len(all))
	}
}
