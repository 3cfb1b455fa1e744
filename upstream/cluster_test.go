package upstream

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream/dial"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// Tests that depend on times run in a bubble (fake.InBubble). The others have no limit that a slow
// machine reaches.

// run runs a cluster until the test ends.
func run(t *testing.T, cfg Config, prepare ...func(*Cluster)) *Cluster {
	t.Helper()
	c := NewCluster(cfg, NewDialer(cfg))
	for _, p := range prepare {
		p(c)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	return c
}

func ready(t *testing.T, c *Cluster) {
	t.Helper()
	select {
	case <-c.Ready():
	case <-time.After(wait.Limit):
		t.Fatalf("not ready: %v", c.Err())
	}
}

var eventually = wait.Until

func warnings(logs *observer.ObservedLogs, about string) (n int) {
	for _, e := range logs.All() {
		if strings.Contains(e.Message, about) {
			n++
		}
	}
	return n
}

// One unreachable address does no harm, wherever it is in the list.
func TestUnreachableBootstrapAmongReachable(t *testing.T) {
	live := fake.Start(t, kfake.NumBrokers(3)).ListenAddrs()
	for i := range 6 {
		cfg, _ := configFor(t, fake.UnusedAddr(t), fake.UnusedAddr(t), live[i%3])
		c := run(t, cfg)
		ready(t, c)
		if err := c.Err(); err != nil {
			t.Errorf("ready, but %v", err)
		}
		brokers := c.Brokers()
		if len(brokers) != 3 || !slices.IsSortedFunc(brokers, func(a, b Broker) int { return int(a.ID - b.ID) }) {
			t.Errorf("brokers %v", brokers)
		}
		for _, b := range brokers {
			if !slices.Contains(live, b.Addr) {
				t.Errorf("broker %d is said to be at %s, want one of %v", b.ID, b.Addr, live)
			}
		}
	}
}

// While no broker answers, the log has the reason for every address once. When one answers,
// the brokers are known without a restart.
func TestKeepsTrying(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		addr, dead := fake.UnusedAddr(t), fake.UnusedAddr(t)
		cfg, logs := configFor(t, addr, dead)
		c := run(t, cfg)
		eventually(t, "a reason for both addresses", func() bool {
			err := c.Err().Error()
			return strings.Contains(err, addr+": connecting: connect: connection refused") && strings.Contains(err, dead)
		})
		time.Sleep(10 * maxBackoff) // for some more attempts
		if n := warnings(logs, "a broker can't be reached"); n != 2 {
			t.Errorf("%d messages about 2 addresses", n)
		}
		if n := warnings(logs, "no broker can be reached"); n != 1 {
			t.Errorf("%d messages about the upstream", n)
		}
		select {
		case <-c.Ready():
			t.Fatal("ready without an upstream")
		default:
		}

		_, port, _ := net.SplitHostPort(addr)
		p, err := net.LookupPort("tcp", port)
		if err != nil {
			t.Fatal(err)
		}
		k := fake.Start(t, kfake.Ports(p))
		ready(t, c)
		eventually(t, "a message that Kafka answers", func() bool { return warnings(logs, "Kafka answers") == 1 })

		if silent, err := c.Silent(); silent != 0 || err != nil {
			t.Errorf("Kafka answers, but Silent returns %v and %v", silent, err)
		}

		// Silent also tells when Kafka stops answering.
		k.Close()
		c.Refresh()
		eventually(t, "an error after the upstream has gone", func() bool { return c.Err() != nil })
		began, _ := c.Silent()
		eventually(t, "the silence lasts", func() bool { silent, err := c.Silent(); return err != nil && silent > began })
	})
}

// The same goes for failures after connecting.
func TestRefusedCredentialsAreLoggedOnce(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := saslKafka(t)
		addr := k.ListenAddrs()[0]
		file := filepath.Join(t.TempDir(), "password")
		writeFile(t, file, "wrong")
		cfg, logs := configFor(t, addr)
		cfg.SASL = sasl.Config{Mechanism: sasl.ScramSHA256, User: user, Password: sasl.SecretFile(file)}
		c := run(t, cfg)
		eventually(t, "a reason", func() bool { return strings.Contains(c.Err().Error(), "SASL SCRAM-SHA-256") })
		time.Sleep(10 * maxBackoff) // for some more attempts
		writeFile(t, file, secret)
		ready(t, c)
		eventually(t, "word that it answers", func() bool { return warnings(logs, "Kafka answers") == 1 })
		for _, about := range []string{"a broker can't be reached", "no broker can be reached"} {
			if n := warnings(logs, about); n != 1 {
				t.Errorf("%d messages that %s, want 1", n, about)
			}
		}
	})
}

// If a broker does not speak Kafka's protocol, the error says why.
func TestProbeNamesTheFault(t *testing.T) {
	ca := secured.NewAuthority(t)
	tlsAddr := fake.Start(t, kfake.TLS(ca.Server(t))).ListenAddrs()[0]
	for _, c := range []struct{ name, addr, says string }{
		{"TLS", tlsAddr, "UPSTREAM_TLS=on"},
		{"closes", fake.Serve(t, "", false), "may not be Kafka's"},
		{"HTTP", fake.Serve(t, "HTTP/1.1 400 Bad Request\r\n\r\n", true), "the response is HTTP, so this is not a Kafka port"},
		{"another protocol", fake.Serve(t, "220 mail.example ESMTP\r\n", true), "no Kafka response"},
	} {
		cfg, _ := configFor(t, c.addr)
		err := NewCluster(cfg, NewDialer(cfg)).probe(t.Context(), c.addr)
		if err == nil || !strings.Contains(err.Error(), c.says) || !strings.Contains(err.Error(), c.addr) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// A port that accepts connections and never answers is named soon after the start.
func TestSilentPortIsExplained(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		addr := fake.Silent(t)
		cfg, logs := configFor(t, addr)
		cfg.DialTimeout = 1500 * time.Millisecond
		c := run(t, cfg)
		time.Sleep(cfg.DialTimeout + time.Second)
		for _, err := range []error{c.Err(), NewCluster(cfg, NewDialer(cfg)).probe(t.Context(), addr)} {
			if err == nil || !strings.Contains(err.Error(), "does not answer") || !strings.Contains(err.Error(), addr) {
				t.Errorf("the reason is %v", err)
			}
		}
		if warnings(logs, "a broker can't be reached") != 1 {
			t.Errorf("the log is %v", logs.All())
		}
	})
}

// When brokers are added, removed or moved, the subscriber gets each new list once, one at a
// time.
func TestBrokersChange(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.Start(t, kfake.NumBrokers(3))
		cfg, _ := configFor(t, k.ListenAddrs()...)
		var mu sync.Mutex
		var told [][]Broker
		var calls atomic.Int32
		c := run(t, cfg, func(c *Cluster) {
			c.Subscribe(func(b []Broker) {
				if calls.Add(1) > 1 {
					t.Error("the subscriber got two lists at the same time")
				}
				defer calls.Add(-1)
				time.Sleep(minGap) // another call would come meanwhile
				mu.Lock()
				defer mu.Unlock()
				told = append(told, b)
			})
		})
		ready(t, c)
		last := func() []Broker {
			mu.Lock()
			defer mu.Unlock()
			return told[len(told)-1]
		}
		ids := func(b []Broker) (ids []int32) {
			for _, b := range b {
				ids = append(ids, b.ID)
			}
			return ids
		}
		if got := ids(last()); !slices.Equal(got, []int32{0, 1, 2}) {
			t.Fatalf("told %v", got)
		}
		c.Refresh()
		time.Sleep(4 * maxGap) // nothing new is found

		if _, _, err := k.AddNode(7, 0); err != nil {
			t.Fatal(err)
		}
		c.Refresh()
		eventually(t, "an added broker", func() bool { return slices.Equal(ids(last()), []int32{0, 1, 2, 7}) })

		before := last()[1].Addr
		if err := k.RemoveNode(1); err != nil {
			t.Fatal(err)
		}
		c.Refresh()
		eventually(t, "a removed broker", func() bool { return slices.Equal(ids(last()), []int32{0, 2, 7}) })

		if _, _, err := k.AddNode(1, 0); err != nil {
			t.Fatal(err)
		}
		c.Refresh()
		eventually(t, "the broker at another address", func() bool {
			return len(last()) == 4 && last()[1].ID == 1 && last()[1].Addr != before
		})
		if !slices.Equal(last(), c.Brokers()) {
			t.Errorf("told %v, but Brokers says %v", last(), c.Brokers())
		}
		mu.Lock()
		defer mu.Unlock()
		for i := 1; i < len(told); i++ {
			if slices.Equal(told[i-1], told[i]) {
				t.Errorf("told twice: %v", told[i])
			}
		}
	})
}

// Several calls at the same time lead to one refresh.
func TestRefreshesAreCoalesced(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.Start(t, kfake.SeedTopics(1, "orders"))
		cfg, _ := configFor(t, k.ListenAddrs()...)
		c := run(t, cfg, func(c *Cluster) { c.Watch("orders") })
		ready(t, c)
		var n atomic.Int32
		k.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			n.Add(1)
			return nil, nil, false
		})
		for range 100 {
			c.Refresh()
		}
		eventually(t, "a refresh", func() bool { return n.Load() > 0 })
		time.Sleep(4 * maxGap) // for a second one
		if n := n.Load(); n != 1 {
			t.Errorf("%d requests, want 1", n)
		}
	})
}

// A topic that is created again has another id, and the function set by OnTopics gets it.
func TestTopicIDs(t *testing.T) {
	k := fake.Start(t, kfake.SeedTopics(3, "orders", "others"))
	cfg, _ := configFor(t, k.ListenAddrs()...)
	ids := make(chan [16]byte, 100)
	c := run(t, cfg, func(c *Cluster) {
		c.Watch("orders")
		c.Watch("nowhere")
		c.OnTopics(func(name string, id [16]byte) {
			if name != "orders" {
				t.Errorf("told of %s", name)
			}
			ids <- id
		})
	})
	ready(t, c)
	first := <-ids
	if want := k.TopicInfo("orders").TopicID; first != want {
		t.Fatalf("told %x, want %x", first, want)
	}
	for index := range int32(3) {
		if leader, ok := c.Leader("orders", index); !ok || leader != k.LeaderFor("orders", index) {
			t.Errorf("leader of %d: %d, %v", index, leader, ok)
		}
	}
	if err := k.DeleteTopic("orders"); err != nil {
		t.Fatal(err)
	}
	if err := k.CreateTopic("orders", 3, nil); err != nil {
		t.Fatal(err)
	}
	c.Refresh()
	eventually(t, "the new id", func() bool {
		next := <-ids
		return next != first && next == k.TopicInfo("orders").TopicID
	})
}

// After Run has ended, the cluster answers no questions and opens no connections.
func TestNothingAfterRun(t *testing.T) {
	cfg, _ := configFor(t, fake.Start(t).ListenAddrs()...)
	c := NewCluster(cfg, NewDialer(cfg))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c.Run(ctx)
	if _, _, err := c.LeaseProducerID(""); err == nil {
		t.Error("a producer id was leased")
	}
}

// A broker accepts connections but never answers. It must not keep the cluster from ending,
// nor delay those that ask it for long.
func TestHungBrokerIsNotWaitedFor(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k, mute := startMutable(t)
		cfg, _ := configFor(t, k.ListenAddrs()...)
		cfg.DialTimeout = time.Minute
		c := NewCluster(cfg, NewDialer(cfg))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			c.Run(ctx)
		}()
		ready(t, c)
		// From now on, sarama is connected. While it connects, it holds a lock, and that stops the clock.
		if _, _, err := c.LeaseProducerID(""); err != nil {
			t.Fatal(err)
		}
		mute.Store(true)
		var asked atomic.Int32
		k.ControlKey(-1, func(kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			asked.Add(1)
			return nil, nil, false
		})
		answered := make(chan error, 1)
		go func() {
			_, _, err := c.LeaseProducerID("")
			answered <- err
		}()
		c.Refresh()
		eventually(t, "the question and the refresh hang", func() bool { return asked.Load() >= 2 })
		began := time.Now()
		cancel()
		<-ended
		if err := <-answered; err == nil || time.Since(began) > 0 {
			t.Errorf("who asks gets the error %v; it and the end of the cluster took %v", err, time.Since(began))
		}
	})
}

// A broker's machine is gone, so connecting to it takes long. Questions that Oncegate can
// answer at once must not wait for that.
func TestNobodyWaitsForADial(t *testing.T) {
	t.Parallel()
	cfg, _ := configFor(t, fake.Start(t, kfake.NumBrokers(3)).ListenAddrs()...)
	var gone atomic.Bool
	var begun, ended atomic.Int32
	giveUp := make(chan struct{})
	cfg.Network = func(ctx context.Context, addr string) (net.Conn, error) {
		if !gone.Load() {
			return dial.TCP(ctx, addr)
		}
		begun.Add(1)
		defer ended.Add(1)
		select {
		case <-ctx.Done():
		case <-giveUp:
		}
		return nil, os.ErrDeadlineExceeded
	}
	c := run(t, cfg)
	ready(t, c)
	gone.Store(true)
	c.links.trim(0)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer close(giveUp)
	for range 20 {
		asking.Go(func() { c.Ask(AboutSettings([]string{"orders"}, "cleanup.policy"), false) })
	}
	eventually(t, "the dials hang", func() bool { return begun.Load() >= 3*maxLinks })
	c.Move("another")
	c.Watch("payments")
	if n := ended.Load(); n > 0 {
		t.Errorf("they have waited for %d dials", n)
	}
}
