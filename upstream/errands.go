package upstream

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream/internal/dial"
	"github.com/oncegate/oncegate/upstream/internal/logs"
)

// Errands writes to and reads from the leaders of partitions. It keeps its connections for a while,
// since brokers limit how many may be opened in a second. The zero value is ready for use.
type Errands struct {
	mu     sync.Mutex
	idle   []*errandConn // the one that was used last is the last
	closed bool
}

type errandConn struct {
	net.Conn
	addr    string
	fetch   int16 // as in logs.Reader
	produce int16 // see produceVersion; 0 before the first call
	used    time.Time
}

// produceVersion returns the version of Produce for this connection.
func (c *errandConn) produceVersion(ctx context.Context, ask Ask) (int16, error) {
	const (
		withZstd         = 7 // Kafka 2.1
		withRecordErrors = 8 // Kafka 2.4
	)
	if c.produce == 0 {
		answer, err := ask(ctx, kmsg.NewPtrApiVersionsRequest())
		if err != nil {
			return 0, err
		}
		c.produce = withZstd
		for _, k := range answer.(*kmsg.ApiVersionsResponse).ApiKeys {
			if k.ApiKey == int16(kmsg.Produce) && k.MaxVersion >= withRecordErrors {
				c.produce = withRecordErrors
			}
		}
	}
	return c.produce, nil
}

// errandIdle is how long an unused connection is kept.
const errandIdle = 10 * time.Second

// Errand is a partition whose leader is asked.
type Errand struct {
	all     *Errands
	cluster *Cluster
	topic   string
	index   int32
}

// To returns an errand to the leader of a partition.
func (es *Errands) To(c *Cluster, topic string, index int32) Errand {
	return Errand{es, c, topic, index}
}

// take returns an idle connection to a broker, nil if there is none.
func (es *Errands) take(addr string) *errandConn {
	es.mu.Lock()
	defer es.mu.Unlock()
	for i, conn := range slices.Backward(es.idle) {
		if conn.addr == addr {
			es.idle = slices.Delete(es.idle, i, i+1)
			return conn
		}
	}
	return nil
}

func (es *Errands) put(conn *errandConn) {
	conn.used = time.Now()
	es.mu.Lock()
	closed := es.closed
	if !closed {
		es.idle = append(es.idle, conn)
	}
	es.mu.Unlock()
	if closed {
		conn.Close()
	}
}

// drop closes the idle connections that match.
func (es *Errands) drop(matches func(*errandConn) bool) {
	var dropped []*errandConn
	es.mu.Lock()
	es.idle = slices.DeleteFunc(es.idle, func(conn *errandConn) bool {
		if !matches(conn) {
			return false
		}
		dropped = append(dropped, conn)
		return true
	})
	es.mu.Unlock()
	for _, conn := range dropped {
		conn.Close()
	}
}

// Sweep closes the connections that have been idle for a while.
func (es *Errands) Sweep(now time.Time) {
	es.drop(func(conn *errandConn) bool { return now.Sub(conn.used) > errandIdle })
}

// Close closes all connections. Those in use are closed when their errand is done.
func (es *Errands) Close() {
	es.mu.Lock()
	es.closed = true
	es.mu.Unlock()
	es.drop(func(*errandConn) bool { return true })
}

// run calls f with a connection to the leader. If the broker closes it, f is called once more with
// a new one. That shows whether the leader has stopped.
func (e Errand) run(ctx context.Context, f func(*leaderLog) error) error {
	err := e.runOnce(ctx, f)
	if dial.Closed(err) {
		return e.runOnce(ctx, f)
	}
	return err
}

func (e Errand) runOnce(ctx context.Context, f func(*leaderLog) error) error {
	conn, err := e.connect(ctx)
	if err != nil {
		return err
	}
	broken := false
	log := &leaderLog{logs.Reader{Topic: e.topic, Index: e.index, Fetch: conn.fetch}, conn}
	log.Ask = func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		limit := 2 * e.cluster.cfg.DialTimeout
		if req.Key() == int16(kmsg.Produce) {
			limit = replicasTimeout
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		answer, err := dial.RoundTrip(ctx, conn, e.cluster.cfg.ClientID, req)
		if broken = broken || err != nil || ctx.Err() != nil; err != nil {
			return nil, fmt.Errorf("broker %s: %w", conn.addr, dial.Reason(err))
		}
		return answer, nil
	}
	err = f(log)
	if conn.fetch = log.Fetch; broken {
		conn.Close()
		e.all.drop(func(other *errandConn) bool { return other.addr == conn.addr })
	} else {
		e.all.put(conn)
	}
	return err
}

func (e Errand) connect(ctx context.Context) (*errandConn, error) {
	addr, err := e.cluster.leaderAddr(e.topic, e.index)
	if err != nil {
		return nil, err
	}
	if conn := e.all.take(addr); conn != nil {
		return conn, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*e.cluster.cfg.DialTimeout)
	defer cancel()
	conn, err := e.cluster.dialer.Dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("can't reach the leader of %s/%d: %w", e.topic, e.index, err)
	}
	return &errandConn{Conn: conn, addr: addr}, nil
}

// Appended is a broker's answer to a batch.
type Appended struct {
	Code   int16
	Offset int64
	Resent bool                                // an earlier copy got no answer, so an error does not prove that the batch is not stored
	Whole  *kmsg.ProduceResponseTopicPartition // with all other fields
}

// Append does the same as Cluster.Append.
func (e Errand) Append(ctx context.Context, batch []byte) (a Appended, err error) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(replicasTimeout/time.Millisecond)
	one := kmsg.NewProduceRequestTopicPartition()
	one.Partition, one.Records = e.index, batch
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: e.topic, Partitions: []kmsg.ProduceRequestTopicPartition{one}}}
	sent := false
	err = e.run(ctx, func(log *leaderLog) error {
		if req.Version, err = log.conn.(*errandConn).produceVersion(ctx, log.Ask); err != nil {
			return err
		}
		a.Resent, sent = sent, true
		answer, err := log.Ask(ctx, req)
		if err != nil {
			return err
		}
		told := answer.(*kmsg.ProduceResponse).Topics
		if len(told) != 1 || len(told[0].Partitions) != 1 {
			return sarama.ErrIncompleteResponse
		}
		a.Whole = &told[0].Partitions[0]
		a.Code, a.Offset = a.Whole.ErrorCode, a.Whole.BaseOffset
		return nil
	})
	if err != nil {
		return a, fmt.Errorf("can't write to %s/%d: %w", e.topic, e.index, err)
	}
	return a, nil
}

// FindBatch does the same as Cluster.FindBatch.
func (e Errand) FindBatch(ctx context.Context, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	err = e.run(ctx, func(log *leaderLog) error {
		start := from
		if start < 0 {
			if start, err = log.OffsetSince(ctx, since.Add(-searchSlack)); err != nil {
				return err
			}
		}
		offset, batch, err = log.Find(ctx, producerID, epoch, first, start)
		return err
	})
	return offset, batch, err
}

// Glance looks for a batch as FindBatch does, but does not wait for it.
func (e Errand) Glance(ctx context.Context, producerID int64, epoch int16, first int32, from int64) (offset int64, batch []byte, err error) {
	err = e.run(ctx, func(log *leaderLog) error {
		offset, batch, err = log.Glance(ctx, producerID, epoch, first, from)
		return err
	})
	return offset, batch, err
}
