package proxytest

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Client sends and receives single frames.
type Client struct {
	T    *testing.T
	Conn net.Conn
	Next int32
	Name string // client id
}

// Dial returns a client that is connected to the proxy.
func (r *Rig) Dial(t *testing.T) *Client {
	t.Helper()
	return r.DialAs(t, r.BrokerAddr, "test")
}

// Direct returns a client that is connected to the broker itself.
func (r *Rig) Direct(t *testing.T) *Client {
	t.Helper()
	return r.DialAs(t, r.Broker.ListenAddrs()[0], "direct")
}

// DialAs returns a client with another address or client id.
func (r *Rig) DialAs(t *testing.T, addr, name string) *Client {
	t.Helper()
	dial := r.Network
	if dial == nil {
		dial = func(_ context.Context, addr string) (net.Conn, error) { return net.Dial("tcp", addr) }
	}
	var conn net.Conn
	var err error
	wait.For(wait.Limit, func() bool { // after an outage, the port opens a moment later than its broker's
		conn, err = dial(t.Context(), addr)
		return !errors.Is(err, syscall.ECONNREFUSED)
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(wait.Limit))
	return &Client{T: t, Conn: conn, Name: name}
}

// Send starts the connection's time limit anew, so that a test may send any number of requests.
func (c *Client) Send(req kmsg.Request) (correlationID int32) {
	c.T.Helper()
	c.Conn.SetDeadline(time.Now().Add(wait.Limit))
	if err := c.SendQuietly(req); err != nil {
		c.T.Fatal(err)
	}
	return c.Next
}

// SendQuietly is Send, but returns the error instead of ending the test.
func (c *Client) SendQuietly(req kmsg.Request) error {
	c.Next++
	request := wire.AppendRequest(make([]byte, 4), c.Next, c.Name, req)
	binary.BigEndian.PutUint32(request, uint32(len(request)-4))
	_, err := c.Conn.Write(request)
	return err
}

// Receive reads the next response, which must have this correlation id.
func (c *Client) Receive(req kmsg.Request, correlationID int32) kmsg.Response {
	c.T.Helper()
	frame, err := ReadFrame(c.Conn)
	if err != nil {
		c.T.Fatal(err)
	}
	if got, _ := wire.ResponseCorrelationID(frame); got != correlationID {
		c.T.Fatalf("got the answer to request %d, want that to %d", got, correlationID)
	}
	resp, err := wire.DecodeResponse(req.Key(), req.GetVersion(), frame)
	if err != nil {
		c.T.Fatal(err)
	}
	return resp
}

// Ask sends a request, and returns its response.
func (c *Client) Ask(req kmsg.Request) kmsg.Response {
	c.T.Helper()
	return c.Receive(req, c.Send(req))
}

// MustBeClosed fails unless the proxy closes the connection without sending anything more.
func (c *Client) MustBeClosed() {
	c.T.Helper()
	data := make([]byte, 64)
	if n, err := c.Conn.Read(data); n > 0 || err == nil {
		c.T.Fatalf("got %q, want the end of the connection", data[:n])
	} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
		c.T.Fatal("the connection stays open")
	}
}

// ProducerID gets a producer id from the broker, through the proxy.
func (c *Client) ProducerID() int64 {
	c.T.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = 4
	r := c.Ask(req).(*kmsg.InitProducerIDResponse)
	if r.ErrorCode != 0 {
		c.T.Fatalf("InitProducerId: error %d", r.ErrorCode)
	}
	return r.ProducerID
}

// Produce sends a Produce request and returns the answer for each partition, in the order of
// the response.
func (c *Client) Produce(req *kmsg.ProduceRequest) (got []Answer) {
	c.T.Helper()
	return AnswersOf(c.Ask(req))
}

// Answer is the answer for one partition. It is an alias, so that go vet allows literals without field names.
type Answer = struct {
	Partition int32
	Code      int16
	Offset    int64
}

// AnswersOf returns the answer for each partition of a Produce response.
func AnswersOf(r kmsg.Response) (got []Answer) {
	for _, t := range r.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			got = append(got, Answer{p.Partition, p.ErrorCode, p.BaseOffset})
		}
	}
	return got
}

func CreateTopic(name string) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
	req.Version, req.Topics, req.TimeoutMillis = 5, append(req.Topics, topic), 1000
	return req
}

// Deliver sends one batch with a new client. Each record has the key "k" and the id "1", and is
// given as its value, followed by further headers: "a try=2". The value "-" is a tombstone.
func (r *Rig) Deliver(t *testing.T, all ...string) {
	t.Helper()
	var records []*kgo.Record
	for _, text := range all {
		words := strings.Fields(text + " id=1")
		record := &kgo.Record{Key: []byte("k")}
		if words[0] != "-" {
			record.Value = []byte(words[0])
		}
		for _, pair := range words[1:] {
			name, value, _ := strings.Cut(pair, "=")
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		records = append(records, record)
	}
	r.SendBatch(t, records...)
}

// SendBatch sends records to the first partition in one batch, with a new client.
func (r *Rig) SendBatch(t *testing.T, records ...*kgo.Record) {
	t.Helper()
	newClient := func(opts ...kgo.Opt) *kgo.Client {
		return r.Client(t, append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	}
	if err := batches.Send(t.Context(), newClient, records...); err != nil {
		t.Fatal(err)
	}
}

// Code sends a batch, and returns the answer's code.
func (c *Client) Code(v Valued) int16 {
	c.T.Helper()
	return c.Produce(v.Request(9, -1))[0].Code
}

// Insist sends a batch until there is another answer than "timed out", which a busy machine can
// cause.
func (r *Rig) Insist(t *testing.T, b Batch) (got Answer) {
	t.Helper()
	for range 50 {
		if got = r.Dial(t).Produce(ProduceRequest(9, 1, b))[0]; got.Code != wire.RequestTimedOut && got.Code != wire.NotEnoughReplicas {
			break
		}
	}
	return got
}

// Client returns a real client of the proxy.
func (r *Rig) Client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	// On a busy machine, the default time limit would cause retries that the test doesn't expect.
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(r.Addr().String()), kgo.DefaultProduceTopic(Topic), kgo.RequestTimeoutOverhead(wait.Limit)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// Burst sends requests in one write, so that all but the first wait. It returns their answers, unless acks is 0.
func (c *Client) Burst(all ...*kmsg.ProduceRequest) (got [][]Answer) {
	c.T.Helper()
	c.SendAtOnce(all)
	for i, req := range all {
		if req.Acks != 0 {
			got = append(got, AnswersOf(c.Receive(req, c.Next-int32(len(all)-1-i))))
		}
	}
	return got
}

// SendAtOnce sends requests in one write.
func (c *Client) SendAtOnce(all []*kmsg.ProduceRequest) {
	c.T.Helper()
	var frames []byte
	for _, req := range all {
		c.Next++
		request := wire.AppendRequest(make([]byte, 4), c.Next, c.Name, req)
		binary.BigEndian.PutUint32(request, uint32(len(request)-4))
		frames = append(frames, request...)
	}
	c.Conn.SetDeadline(time.Now().Add(wait.Limit))
	if _, err := c.Conn.Write(frames); err != nil {
		c.T.Fatal(err)
	}
}

// CaughtUp waits until the earlier requests are handled. It fails if one of them got an answer.
func (c *Client) CaughtUp() {
	c.T.Helper()
	c.Ask(kmsg.NewPtrApiVersionsRequest())
}

// Pipeline sends five batches of one producer at once, and returns their error codes.
func (c *Client) Pipeline(first int32) (codes []int16) {
	var ids []int32
	for i := range int32(5) {
		ids = append(ids, c.Send(ProduceRequest(9, -1, Batch{PID: 7, First: first + i, Count: 1})))
	}
	for _, id := range ids {
		codes = append(codes, AnswersOf(c.Receive(ProduceRequest(9, -1), id))[0].Code)
	}
	return codes
}

// As logs in by PLAIN.
func (c *Client) As(user, password string) *Client {
	c.T.Helper()
	Expect(c.T, "handshake", c.Ask(Handshake(1, "PLAIN")).(*kmsg.SASLHandshakeResponse).ErrorCode, 0)
	Expect(c.T, "authentication", c.Ask(Authenticate(2, user, password)).(*kmsg.SASLAuthenticateResponse).ErrorCode, 0)
	return c
}

// HangUp sends batches and closes the client's connection before they are answered. It returns
// once Oncegate has the broker's answer.
func (r *Rig) HangUp(t *testing.T, c *Client, batches ...Batch) {
	t.Helper()
	r.hangUpAfter(t, c, 0, batches)
}

// TimeOut is HangUp for a client that has waited for so long that it has seen a failure.
func (r *Rig) TimeOut(t *testing.T, c *Client, batches ...Batch) {
	t.Helper()
	r.hangUpAfter(t, c, stamp.ShortestTimeout, batches)
}

func (r *Rig) hangUpAfter(t *testing.T, c *Client, patience time.Duration, batches []Batch) {
	t.Helper()
	sessions := func() int { return r.Sum(func(*Session) int { return 1 }) }
	open := r.OpenCopies()
	release := make(chan struct{})
	held := r.HoldProduce(release)
	c.Send(ProduceRequest(9, 1, batches...))
	<-held
	time.Sleep(patience)
	all := sessions()
	c.Conn.Close()
	Eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == open+len(batches) })
	close(release)
	Eventually(t, "the broker has answered", func() bool { return sessions() < all })
}

// WarmUp stores the value "w" in partition 0. A writer sends its first batch alone. Behind it, five batches with the
// timestamp Recent can be in flight.
func (c *Client) WarmUp() {
	c.T.Helper()
	Expect(c.T, "the first batch", c.Produce(ProduceRequest(9, 1, Plain(0, "w", Recent)))[0].Code, 0)
}
