// Package steptest lets tests run a step against a fake connection.
package steptest

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap/zaptest"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/retries/connections"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/step/clock"
	"github.com/oncegate/oncegate/proxy/track/windows"
	"github.com/oncegate/oncegate/upstream"
)

// Topic is the only topic, and TopicID its id at first.
const Topic = "orders"

var TopicID = kafkaid.TopicID{1}

// Version is the version of the Produce requests.
const Version = 9

// World is what the connections of a test share. Its cluster is never run, so nothing is dialled.
type World struct {
	*step.Common
	Windows  *windows.Table
	Receipts *receipts.Table
	Writers  connections.Table
	Ends     *peer.Watch
	// TopicID is the id that the broker returns. Change it to create the topic again.
	TopicID kafkaid.TopicID

	t        *testing.T
	endpoint *endpoint.Endpoint
	links    dedup.Link
}

// NewWorld returns a world that knows the topic.
func NewWorld(t *testing.T) *World {
	t.Helper()
	up := upstream.Config{Brokers: []string{"127.0.0.1:1"}, Log: zaptest.NewLogger(t)}
	dialer := upstream.NewDialer(up)
	cluster := upstream.NewCluster(up, dialer)
	w := &World{t: t, TopicID: TopicID, Common: &step.Common{
		Dialer: dialer, Cluster: cluster, Kafka: endpoint.NewKafka(dialer, cluster, up.Brokers, up.Log),
		GiveUp: time.Minute, Clock: clock.New(), Log: up.Log, Stats: new(stats.Counters),
	}}
	w.endpoint = endpoint.New(w.Kafka, 0, up.Brokers[0])
	w.Windows = windows.New(dedup.Options{}, w.Clients.Wake)
	w.Receipts = receipts.New(receipts.Config{TTL: time.Minute, Memory: 1 << 20, GiveUp: time.Minute, Dialer: dialer, Log: up.Log})
	var err error
	w.Ends, err = peer.NewWatch()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.Ends.Close() })
	w.Kafka.Topics().Learn(Topic, TopicID)
	return w
}

// Conn is a step.Conn without a socket or a goroutine. It also holds the other objects that the steps need.
type Conn struct {
	IsBroken bool // the broker answers no request

	sync.Mutex
	Client      *step.Client
	View, Asked step.View
	Ask         ask.Broker

	// Queue holds the requests without a response.
	Queue []*step.Request
	// Questions holds the api keys of Oncegate's own requests to the broker.
	Questions []kmsg.Key
	// Broker answers those requests. If it is nil or returns nil, the broker knows the topic, and no producer.
	Broker func(kmsg.Request) kmsg.Response
	// Meanwhile runs once, while a step waits. Without it, waiting fails the test.
	Meanwhile func()
	// What the steps have done to the connection.
	Killed, Stopped bool

	world *World
	woken bool
}

// Connect returns a new connection of the client "app" on this machine.
func (w *World) Connect() *Conn {
	w.links++
	c := &Conn{world: w}
	c.Client = &step.Client{
		Common: w.Common, Conn: c, Ctx: w.t.Context(), Link: w.links, Endpoint: w.endpoint, Topics: w.Kafka.Topics(),
		Host: peer.Loopback, Addr: &net.TCPAddr{},
	}
	c.Client.SetName("app")
	w.Clients.Add(c.Client)
	c.Ask.Init(&ask.Config{Common: w.Common}, c.Client, &c.View)
	return c
}

func (c *Conn) Wake()                          { c.woken = true }
func (c *Conn) FlushResponses()                {}
func (c *Conn) CheckForDisconnect(int64, bool) {}
func (c *Conn) Kill()                          { c.Killed = true }
func (c *Conn) Connect() error                 { return nil }
func (c *Conn) Flush()                         {}
func (c *Conn) HasMore() bool                  { return false }
func (c *Conn) Consumed() int64                { return 0 }
func (c *Conn) Reads() uint64                  { return 0 }
func (c *Conn) Cutoff() step.Cutoff            { return step.Cutoff{} }
func (c *Conn) HasPassed(step.Cutoff) bool     { return true }
func (c *Conn) Respond(*step.Request, []byte)  {}
func (c *Conn) StopReading()                   { c.Stopped = true }

func (c *Conn) Queued(i int) *step.Request {
	if i >= len(c.Queue) {
		return nil
	}
	return c.Queue[i]
}

// Wait fails the test if nothing ends the wait.
func (c *Conn) Wait(changed <-chan struct{}, _ <-chan time.Time) error {
	if meanwhile := c.Meanwhile; meanwhile != nil && !c.woken {
		c.Meanwhile = nil
		meanwhile()
	}
	select {
	case <-changed:
	default:
		if !c.woken {
			c.world.t.Fatal("the step waits for ever")
		}
	}
	c.woken = false
	return nil
}

func (c *Conn) RoundTrip(req kmsg.Request) func() ([]byte, error) {
	c.Questions = append(c.Questions, kmsg.Key(req.Key()))
	if c.IsBroken {
		return func() ([]byte, error) { return nil, net.ErrClosed }
	}
	var resp kmsg.Response
	if c.Broker != nil {
		resp = c.Broker(req)
	}
	if resp == nil {
		resp = c.world.defaultResponse(req)
	}
	resp.SetVersion(req.GetVersion())
	return func() ([]byte, error) { return wire.AppendResponse(nil, wire.OwnCorrelationID(), resp), nil }
}

func (w *World) defaultResponse(req kmsg.Request) kmsg.Response {
	switch resp := req.ResponseKind().(type) {
	case *kmsg.ApiVersionsResponse:
		resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{
			{ApiKey: int16(kmsg.Produce), MaxVersion: 13}, {ApiKey: int16(kmsg.Metadata), MaxVersion: 12}, {ApiKey: int16(kmsg.DescribeProducers)},
			{ApiKey: int16(kmsg.InitProducerID)}, {ApiKey: int16(kmsg.DescribeConfigs), MaxVersion: 4},
		}
		return resp
	case *kmsg.MetadataResponse:
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new(Topic), TopicID: w.TopicID}}
		return resp
	case *kmsg.DescribeConfigsResponse:
		policy := kmsg.DescribeConfigsResponseResourceConfig{Name: "cleanup.policy", Value: new("delete")}
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: Topic, Configs: []kmsg.DescribeConfigsResponseResourceConfig{policy}}}
		return resp
	case *kmsg.DescribeProducersResponse:
		resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: Topic, Partitions: []kmsg.DescribeProducersResponseTopicPartition{{}}}}
		return resp
	}
	w.t.Fatalf("the broker has no answer to %s", kmsg.NameForKey(req.Key()))
	return nil
}
