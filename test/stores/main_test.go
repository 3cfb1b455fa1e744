// Package stores breaks the shared store of keys while records flow through Oncegate's own binary.
// The store is real, of the engine that ONCEGATE_TEST_STORE names. Kafka is kfake, unless the
// store is filled from it. `make stores` runs these tests.
package stores

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

var (
	full   = flag.Bool("full", false, "run the tests; they take some minutes")
	binary string
)

func TestMain(m *testing.M) {
	if flag.Parse(); !*full {
		fmt.Println("these tests run only with -full")
		return
	}
	os.Exit(gate.Main(m, &binary))
}

const (
	keyed, unkeyed = "keyed", "unkeyed" // topics; the second has no rule
	partitions     = 6
)

// broker is Kafka. It counts the connections that it gets.
type broker struct {
	*kfake.Cluster
	connections atomic.Int64
}

type counting struct {
	net.Listener
	count *atomic.Int64
}

func (l counting) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	l.count.Add(1)
	return conn, err
}

func startBroker(t *testing.T) *broker {
	t.Helper()
	b := new(broker)
	var err error
	b.Cluster, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, keyed, unkeyed), kfake.ListenFn(func(network, addr string) (net.Listener, error) {
		l, err := net.Listen(network, addr)
		return counting{l, &b.connections}, err
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b
}

func (b *broker) startGate(t *testing.T, store string, more ...string) *gate.Gate {
	t.Helper()
	settings := []string{"IDEMPOTENCY_KEYS=" + keyed + " header:id enforce", "IDEMPOTENCY_STORE=" + withGroups(store), "LOG_LEVEL=info"}
	return gate.Start(t, binary, b.ListenAddrs(), "127.0.0.1", append(settings, more...)...)
}

// withGroups adds msetex=on to a store's URL, if its engine has that command. The other engines cover the default.
func withGroups(url string) string {
	switch {
	case !redis.Chosen().HasMSETEX():
		return url
	case strings.Contains(url, "?"):
		return url + "&msetex=on"
	}
	return url + "?msetex=on"
}

func newClient(t testing.TB, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond })}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// message returns a message with an id. All have the same value. The leading zero makes 0 an id, too.
func message(topic string, id int64, age time.Duration) *kgo.Record {
	return &kgo.Record{Topic: topic, Value: []byte("equal"), Timestamp: time.Now().Add(-age), Headers: []kgo.RecordHeader{{Key: "id", Value: fmt.Appendf(nil, "0%d", id)}}}
}

// send sends the messages with the ids from first to end, and waits for their successes.
func send(t *testing.T, through *gate.Gate, topic string, first, end int64) {
	t.Helper()
	var all []*kgo.Record
	for id := first; id < end; id++ {
		all = append(all, message(topic, id, 0))
	}
	c := newClient(t, through.Bootstrap())
	defer time.AfterFunc(2*wait.Limit, c.Close).Stop()
	if err := c.ProduceSync(t.Context(), all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// flow is some producers that send new messages to both topics all the time.
type flow struct {
	sent, acked atomic.Int64 // of the topic with a rule
	stop        func()       // waits for the last answers
}

func startFlow(t *testing.T, through *gate.Gate, age time.Duration) *flow {
	f := new(flow)
	ctx, cancel := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	f.stop = func() { cancel(); sending.Wait() }
	t.Cleanup(f.stop)
	for i := range 4 {
		var opts []kgo.Opt
		if i%2 == 1 {
			opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(5))
		}
		c := newClient(t, through.Bootstrap(), opts...)
		sending.Go(func() {
			for ticks := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-ticks {
				id := f.sent.Add(1) - 1
				c.Produce(t.Context(), message(unkeyed, id, age), nil)
				c.Produce(t.Context(), message(keyed, id, age), func(_ *kgo.Record, err error) {
					if err == nil {
						f.acked.Add(1)
					}
				})
			}
			limit, cancel := context.WithTimeout(t.Context(), wait.Limit)
			defer cancel()
			c.Flush(limit)
		})
	}
	return f
}

// awaitAll waits for as many successes as messages were sent so far, and for some more.
func (f *flow) awaitAll(t *testing.T) {
	t.Helper()
	enough := f.sent.Load() + 100
	wait.Until(t, "the producers get their successes", func() bool { return f.acked.Load() >= enough })
}

// stored is what a topic holds.
type stored struct{ ids, twice, producers int64 }

func (b *broker) read(t *testing.T, topic string) (s stored) {
	t.Helper()
	c := newClient(t, b.ListenAddrs()[0], kgo.ConsumeTopics(topic))
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	ends, err := kadm.NewClient(c).ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	var all int64
	ends.Each(func(o kadm.ListedOffset) { all += o.Offset })
	ids, producers := make(map[string]bool), make(map[int64]bool)
	for left := all; left > 0; {
		fetched := c.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			t.Fatal(err)
		}
		fetched.EachRecord(func(r *kgo.Record) {
			ids[string(r.Headers[0].Value)], producers[r.ProducerID] = true, true
			left--
		})
	}
	return stored{int64(len(ids)), all - int64(len(ids)), int64(len(producers))}
}

// store is a shared store with a master that can be replaced.
type store struct {
	url             string
	master, replica *redis.Server
	cluster         *redis.Cluster // nil unless it is one
	sentinel        *redis.Server  // nil unless it has one
}

func startCluster(t *testing.T) store {
	c := redis.StartCluster(t)
	return store{"redis://" + strings.Join(c.Addrs(), ","), c.Masters[0], c.Replicas[0], c, nil}
}

func startSentinel(t *testing.T) store {
	master, replica := redis.Start(t), redis.Start(t)
	replica.Follow(t, master)
	sentinel := redis.StartSentinel(t, master, "")
	sentinel.Await(t, "master-link-status ok", "sentinel", "replicas", "main")
	return store{"redis://" + sentinel.Addr + "?master=main", master, replica, nil, sentinel}
}

func startSingle(t *testing.T) store {
	s := redis.Start(t)
	return store{url: "redis://" + s.Addr, master: s}
}
