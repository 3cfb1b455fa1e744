package telemetry

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream"
)

// newFirewall returns a page before two brokers, of which broker 1 leads the topic. After block, that takes no new connection.
func newFirewall(t *testing.T) (r *rig, dialLeader func() (*raw.Conn, error), block func()) {
	var listeners []net.Listener
	broker := fake.Start(t, kfake.NumBrokers(2), kfake.SeedTopics(1, topic), kfake.ListenFn(func(network, addr string) (net.Listener, error) {
		l, err := net.Listen(network, addr)
		listeners = append(listeners, l)
		return l, err
	}))
	if err := broker.MoveTopicPartition(topic, 0, 1); err != nil {
		t.Fatal(err)
	}
	r = newPage(t, func(c *proxy.Config) {
		up := upstream.Config{Brokers: broker.ListenAddrs()[:1], DialTimeout: wait.Limit, RefreshInterval: 50 * time.Millisecond, Log: zap.NewNop()}
		c.Dialer, c.Bootstrap = upstream.NewDialer(up), up.Brokers
		c.Cluster, c.BrokerBase, c.BrokerCount = upstream.NewCluster(up, c.Dialer), kafka.Ports(t, 2), 2
	})
	r.eventually("both brokers are known", func() bool { return len(r.proxy.Brokers()) == 2 })
	dialLeader = func() (*raw.Conn, error) {
		c, err := raw.Dial((&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: r.proxy.Brokers()[1].Port}).String(), wait.Limit)
		if err == nil {
			t.Cleanup(func() { c.Close() })
			c.ClientID = "shop"
			_, err = c.Ask(&kmsg.ApiVersionsRequest{})
		}
		return c, err
	}
	return r, dialLeader, func() {
		listeners[1].Close()
		r.eventually("broker 1 is in trouble", func() bool {
			_, err := dialLeader()
			return err != nil && r.proxy.Brokers()[1].Trouble != ""
		})
	}
}

func TestWritesDoNotFailWhileOnlyNewConnectionsAreBlocked(t *testing.T) {
	t.Parallel()
	r, dialLeader, block := newFirewall(t)
	shop, err := dialLeader()
	if err != nil {
		t.Fatal(err)
	}
	r.produce(shop, batch(-1, 0, "a"))
	block()
	if a := r.produce(shop, batch(-1, 0, "b")); a.Code != 0 {
		t.Fatalf("the open connection has got %+v", a)
	}
	if s := r.state(""); s.Verdict.Level != notice.Protected {
		t.Errorf("the page has %+v", s.Notices)
	}
}

func TestWritesFailForAProducerThatNeverReachesALeader(t *testing.T) {
	t.Parallel()
	r, _, block := newFirewall(t)
	block()
	shop := r.dial("shop")
	r.producerID(shop)
	r.eventually("writes fail", func() bool {
		r.ask(shop, &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}})
		return r.state("").Verdict.Level == notice.WritesFail
	})
	s := r.await(notice.WritesFail, notice.LeaderLost.Text, "broker 1: ")
	if !slices.ContainsFunc(s.Notices[0].For, func(about Subject) bool { return about.ClientID == "shop" && about.Topic == topic }) {
		t.Errorf("it blames %v", s.Notices[0].For)
	}
}
