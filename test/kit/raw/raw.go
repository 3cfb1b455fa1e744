// Package raw is a simple Kafka client for tests that must control each byte and its time. It
// writes and reads single frames, and never retries.
package raw

import (
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Conn is a connection to a broker or to Oncegate.
type Conn struct {
	net.Conn
	ClientID string
	next     int32 // the latest correlation id
}

// Dial connects to addr. After limit, all reads and writes on the connection fail.
func Dial(addr string, limit time.Duration) (*Conn, error) {
	c, err := net.DialTimeout("tcp", addr, wait.Limit)
	if err != nil {
		return nil, err
	}
	c.SetDeadline(time.Now().Add(limit))
	return &Conn{Conn: c, ClientID: "raw"}, nil
}

// Send writes a request and returns its correlation id.
func (c *Conn) Send(req kmsg.Request) (int32, error) {
	c.next++
	frame := wire.AppendRequest(make([]byte, 4), c.next, c.ClientID, req)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	_, err := c.Write(frame)
	return c.next, err
}

// Receive reads the next answer. It returns an error if that is not the answer to this request.
func (c *Conn) Receive(req kmsg.Request, correlationID int32) (kmsg.Response, error) {
	frame, err := tap.ReadFrame(c)
	if err != nil {
		return nil, err
	}
	if got, err := wire.ResponseCorrelationID(frame); err != nil || got != correlationID {
		return nil, fmt.Errorf("the next answer has the correlation id %d, want %d (%v)", got, correlationID, err)
	}
	return wire.DecodeResponse(req.Key(), req.GetVersion(), frame)
}

// Ask sends a request and reads its answer.
func (c *Conn) Ask(req kmsg.Request) (kmsg.Response, error) {
	id, err := c.Send(req)
	if err != nil {
		return nil, err
	}
	return c.Receive(req, id)
}

// ProducerID requests a producer id. It retries while the broker is starting.
func (c *Conn) ProducerID() (int64, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = 4
	for {
		r, err := c.Ask(req)
		if err != nil {
			return 0, err
		}
		switch code := r.(*kmsg.InitProducerIDResponse).ErrorCode; code {
		case 0:
			return r.(*kmsg.InitProducerIDResponse).ProducerID, nil
		case 14, 15: // COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE
			time.Sleep(50 * time.Millisecond)
		default:
			return 0, fmt.Errorf("InitProducerId: error %d", code)
		}
	}
}

// Batch is one record batch of one partition.
type Batch struct {
	Topic     string
	Partition int32
	PID       int64 // producer id; −1: none
	Epoch     int16
	First     int32 // sequence number of the first record
	Values    [][]byte
	ID        string // the header "id" of each record; empty: none
	Snappy    bool   // compresses the records
}

// created is the time of all records. So a batch that is encoded again has the same bytes, as a
// client's retry has.
var created = time.Now().UnixMilli()

// Encode returns the batch's bytes.
func (b *Batch) Encode() []byte {
	var records []kmsg.Record
	for _, v := range b.Values {
		r := kmsg.Record{Value: v}
		if b.ID != "" {
			r.Headers = []kmsg.Header{{Key: "id", Value: []byte(b.ID)}}
		}
		records = append(records, r)
	}
	header := kmsg.RecordBatch{PartitionLeaderEpoch: -1, FirstTimestamp: created, MaxTimestamp: created, ProducerID: b.PID, ProducerEpoch: b.Epoch, FirstSequence: b.First}
	body := batches.Records(records...)
	if b.Snappy {
		header.Attributes, body = 2, snappy.Encode(nil, body)
	}
	return batches.Encode(header, len(records), body)
}

// Request returns a Produce request with acks=all for the batches. All of them must be for the
// same topic.
func Request(all ...*Batch) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, 10_000
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = all[0].Topic
	for _, b := range all {
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition, part.Records = b.Partition, b.Encode()
		topic.Partitions = append(topic.Partitions, part)
	}
	req.Topics = append(req.Topics, topic)
	return req
}

// Answer is the answer for one batch: the error code and the offset of its first record.
type Answer struct {
	Code   int16
	Offset int64
}

// AnswerOf returns the answer for the first partition of a response.
func AnswerOf(r kmsg.Response) Answer {
	p := r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	return Answer{p.ErrorCode, p.BaseOffset}
}
