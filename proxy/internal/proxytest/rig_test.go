package proxy

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/batches"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/kafka"
	"github.com/oncegate/oncegate/test/redis"
	"github.com/oncegate/oncegate/test/tap"
	"github.com/oncegate/oncegate/test/wait"
	"github.com/oncegate/oncegate/upstream"
)

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "12") // the tests mostly wait; the command line can change it
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(redis.Redialing))
}

// rig is a proxy in front of an embedded broker.
type rig struct {
	*Proxy
	broker *kfake.Cluster
	logs   *observer.ObservedLogs
	addr   string // of the listener for broker 0
	// network connects its clients; nil means TCP.
	network func(ctx context.Context, addr string) (net.Conn, error)
}

const testTopic, testPartitions = "orders", 4

// patience is the length of a rig's time limits. No machine is so slow that they pass by
// accident. A test about a limit sets a shorter one.
const patience = wait.Limit / 2

func newRig(t *testing.T, change ...func(*Config)) *rig {
	t.Helper()
	broker := newBroker(t)
	return newRigBefore(t, broker, broker.ListenAddrs(), change...)
}

// newBroker runs an embedded broker with testTopic until the test ends.
func newBroker(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	return fake.Start(t, append([]kfake.Opt{kfake.SeedTopics(testPartitions, testTopic)}, opts...)...)
}

func newRigBefore(t *testing.T, broker *kfake.Cluster, addrs []string, change ...func(*Config)) *rig {
	t.Helper()
	return newRigAs(t, upstream.SASL{}, broker, addrs, change...)
}

// newRigAs returns a rig whose proxy logs in to the broker.
func newRigAs(t *testing.T, as upstream.SASL, broker *kfake.Cluster, addrs []string, change ...func(*Config)) *rig {
	t.Helper()
	return startRig(t, upstream.Config{Brokers: addrs, SASL: as}, broker, change...)
}

// startRig starts a proxy with the brokers, the login and the network of up.
func startRig(t *testing.T, up upstream.Config, broker *kfake.Cluster, change ...func(*Config)) *rig {
	t.Helper()
	core, logs := observer.New(zapcore.DebugLevel)
	log := zap.New(core)
	up.ClientID, up.DialTimeout, up.RefreshInterval, up.Log = "oncegate", patience, time.Minute, log
	dialer := upstream.NewDialer(up)
	cluster := upstream.NewCluster(up, dialer)
	cfg := Config{
		Dialer: dialer, Cluster: cluster, Bootstrap: up.Brokers,
		Listen: "127.0.0.1:0", BrokerBase: freePort(t), BrokerCount: 1,
		MaxFrame: 1 << 20, MemoryBudget: 4 << 20, FrameTimeout: patience, GiveUp: patience,
		Idle: time.Minute, CacheBytes: 1 << 20, RaiseAcks: true, Stamp: true, InDoubtTTL: time.Minute, Log: log,
	}
	for _, c := range change {
		c(&cfg)
	}
	cluster = cfg.Cluster
	p, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { cluster.Run(ctx) })
	t.Cleanup(func() {
		within, done := context.WithTimeout(context.Background(), wait.Limit)
		defer done()
		if err := p.Shutdown(within); err != nil {
			t.Error(err)
		}
		cancel()
		running.Wait()
		if t.Failed() {
			for _, e := range logs.All() {
				t.Log(e.Level, e.Message, e.ContextMap())
			}
		}
	})
	select {
	case <-cluster.Ready():
	case <-time.After(wait.Limit):
		t.Fatal(cluster.Err())
	}
	return &rig{Proxy: p, broker: broker, logs: logs, addr: fmt.Sprintf("127.0.0.1:%d", cfg.BrokerBase), network: up.Network}
}

// freePort returns the first of a few free ports in a row.
func freePort(t *testing.T) int {
	t.Helper()
	return kafka.Ports(t, 4)
}

// logged waits for a log message that contains text.
func (r *rig) logged(t *testing.T, text string) {
	t.Helper()
	eventually(t, "the log says "+text, func() bool {
		return r.logs.Filter(func(e observer.LoggedEntry) bool { return strings.Contains(e.Message, text) }).Len() > 0
	})
}

// awaitSessions waits until so many clients are left.
func (r *rig) awaitSessions(t *testing.T, n int64) {
	t.Helper()
	eventually(t, fmt.Sprint(n, " sessions are left"), func() bool { return r.Stats().Connections.Load() == n })
}

// Short names for what most tests use.
var (
	eventually   = wait.Until
	listenBefore = tap.Before
	readFrame    = tap.ReadFrame
	writeFrame   = tap.WriteFrame
)

// testClient sends and receives single frames.
type testClient struct {
	t    *testing.T
	conn net.Conn
	next int32
	name string // client id
}

func (r *rig) dial(t *testing.T) *testClient {
	t.Helper()
	return r.dialAs(t, r.addr, "test")
}

// direct returns a client that is connected to the broker itself.
func (r *rig) direct(t *testing.T) *testClient {
	t.Helper()
	return r.dialAs(t, r.broker.ListenAddrs()[0], "direct")
}

func (r *rig) dialAs(t *testing.T, addr, name string) *testClient {
	t.Helper()
	dial := r.network
	if dial == nil {
		dial = func(_ context.Context, addr string) (net.Conn, error) { return net.Dial("tcp", addr) }
	}
	conn, err := dial(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(wait.Limit))
	return &testClient{t: t, conn: conn, name: name}
}

// send starts the connection's time limit anew, so that a test may send any number of requests.
func (c *testClient) send(req kmsg.Request) (correlationID int32) {
	c.t.Helper()
	c.conn.SetDeadline(time.Now().Add(wait.Limit))
	if err := c.sendQuietly(req); err != nil {
		c.t.Fatal(err)
	}
	return c.next
}

func (c *testClient) sendQuietly(req kmsg.Request) error {
	c.next++
	request := wire.AppendRequest(make([]byte, 4), c.next, c.name, req)
	binary.BigEndian.PutUint32(request, uint32(len(request)-4))
	_, err := c.conn.Write(request)
	return err
}

func (c *testClient) receive(req kmsg.Request, correlationID int32) kmsg.Response {
	c.t.Helper()
	frame, err := readFrame(c.conn)
	if err != nil {
		c.t.Fatal(err)
	}
	if got, _ := wire.ResponseCorrelationID(frame); got != correlationID {
		c.t.Fatalf("got the answer to request %d, want that to %d", got, correlationID)
	}
	resp, err := wire.DecodeResponse(req.Key(), req.GetVersion(), frame)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp
}

func (c *testClient) ask(req kmsg.Request) kmsg.Response {
	c.t.Helper()
	return c.receive(req, c.send(req))
}

// mustBeClosed fails unless the proxy closes the connection without sending anything more.
func (c *testClient) mustBeClosed() {
	c.t.Helper()
	if n, err := c.conn.Read(make([]byte, 1)); n > 0 || err == nil {
		c.t.Fatal("got data, want the end of the connection")
	} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
		c.t.Fatal("the connection stays open")
	}
}

// testBatch is a batch for a partition. Its records have one byte each.
type testBatch struct {
	partition int32
	pid       int64
	epoch     int16
	first     int32
	count     int32
	older     int64  // by how much the records behind the first are older
	values    string // one record for each letter; replaces count
	ids       string // words: one record for each, with this header "id" unless it is "-", and an equal value if values is empty
	keyed     bool   // every record has the key "k"
	timestamp int64
}

// plain returns a batch without a producer id, with one record for each letter.
func plain(partition int32, values string, timestamp int64) testBatch {
	return testBatch{partition: partition, pid: -1, epoch: -1, first: -1, values: values, timestamp: timestamp}
}

func produceRequest(version, acks int16, batches ...testBatch) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = version, acks, 5000
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = testTopic
	for _, b := range batches {
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition = b.partition
		part.Records = b.encode()
		topic.Partitions = append(topic.Partitions, part)
	}
	req.Topics = append(req.Topics, topic)
	return req
}

func (b testBatch) encode() []byte {
	var records []kmsg.Record
	if b.values != "" {
		b.count = int32(len(b.values))
	}
	ids := strings.Fields(b.ids)
	if len(ids) > 0 {
		b.count = int32(len(ids))
	}
	for i := range b.count {
		r := kmsg.Record{Value: []byte{byte(i)}}
		if b.values != "" {
			r.Value = []byte{b.values[i]}
		}
		if i > 0 {
			r.TimestampDelta64 = -b.older
		}
		if b.keyed {
			r.Key = []byte("k")
		}
		if len(ids) > 0 && ids[i] != "-" {
			r.Headers = []kmsg.Header{{Key: "id", Value: []byte(ids[i])}}
			if b.values == "" {
				r.Value = []byte("same")
			}
		}
		records = append(records, r)
	}
	header := kmsg.RecordBatch{FirstTimestamp: b.timestamp, MaxTimestamp: b.timestamp, ProducerID: b.pid, ProducerEpoch: b.epoch, FirstSequence: b.first}
	return batches.Of(header, records...)
}

// producerID gets a producer id from the broker, through the proxy.
func (c *testClient) producerID() int64 {
	c.t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = 4
	r := c.ask(req).(*kmsg.InitProducerIDResponse)
	if r.ErrorCode != 0 {
		c.t.Fatalf("InitProducerId: error %d", r.ErrorCode)
	}
	return r.ProducerID
}

// produce sends a Produce request and returns the answer for each partition, in the order of
// the response.
func (c *testClient) produce(req *kmsg.ProduceRequest) (got []answerOf) {
	c.t.Helper()
	return answersOf(c.ask(req))
}

type answerOf struct {
	partition int32
	code      int16
	offset    int64
}

func answersOf(r kmsg.Response) (got []answerOf) {
	for _, t := range r.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			got = append(got, answerOf{p.Partition, p.ErrorCode, p.BaseOffset})
		}
	}
	return got
}

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		t.Errorf("%s: got %s, want %s", what, g, w)
	}
}

// end returns a partition's log end offset.
func (c *testClient) end(partition int32) int64 {
	c.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 4, -1
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = testTopic
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp = partition, -1
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	return c.ask(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// holdProduce delays the answer to the next Produce request, after the append, until release
// is closed. held is closed once the broker has the request.
func (r *rig) holdProduce(release <-chan struct{}) (held <-chan struct{}) {
	arrived := make(chan struct{})
	arrive := sync.OnceFunc(func() { close(arrived) })
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.DropControl() // else the next request sleeps, too, and kfake has a race there
		select {
		case <-release:
			arrive()
		default: // once it sleeps, the request also meets the control functions that are added later
			r.broker.SleepControl(func() { arrive(); <-release })
		}
		return nil, nil, false
	})
	return arrived
}
