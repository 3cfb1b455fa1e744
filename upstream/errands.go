package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/upstream/internal/dial"
	"github.com/oncegate/oncegate/upstream/internal/pool"
)

// Errands has Oncegate's own connections to the leaders of partitions. It keeps them for a while,
// since brokers limit how many may be opened in a second. The zero value is ready for use.
type Errands struct {
	idle pool.Idle[*leaderConn]
}

type leaderConn struct {
	net.Conn
	versions logs.Versions
}

// leaderIdle is how long an unused connection is kept.
const leaderIdle = 10 * time.Second

// Errand is a partition whose leader is asked. Inside Oncegate, it is converted to a logs.Log.
type Errand logs.Log

// To returns an errand to the leader of a partition. It goes to the leader that is known, and asks for
// the leader only after a failure.
func (es *Errands) To(c *Cluster, topic string, index int32) Errand {
	return Errand(logs.Over(leaderRoute{conns: es, cluster: c, topic: topic, index: index, believed: -1}))
}

// Sweep closes the connections that have been idle for a while.
func (es *Errands) Sweep(now time.Time) { es.idle.Expire(now.Add(-leaderIdle)) }

// Close closes all connections. Those in use are closed when their work is done.
func (es *Errands) Close() { es.idle.Close() }

// logOf returns a log that asks for the leader and opens a new connection each time. It is for rare work.
func (c *Cluster) logOf(topic string, index int32) logs.Log {
	var none Errands
	none.Close()
	return logs.Over(leaderRoute{conns: &none, cluster: c, topic: topic, index: index, asks: true})
}

// leaderRoute is the logs.Route over Oncegate's own connections.
type leaderRoute struct {
	conns    *Errands
	cluster  *Cluster
	topic    string
	index    int32
	believed int32
	asks     bool // the known leader is not used
}

func (to leaderRoute) Believing(broker int32) logs.Route {
	to.believed = broker
	return to
}

// Run calls f once more if the known leader was wrong, or if the broker has closed the connection. A new
// one then shows whether the leader has stopped.
func (to leaderRoute) Run(ctx context.Context, f func(*logs.Reader) error) (err error) {
	addr, known := to.knownLeader()
	if !known {
		addr, err = to.cluster.leaderAddr(to.topic, to.index)
		if err != nil {
			return err
		}
	}
	failure := to.runAt(ctx, addr, f)
	isClosed := dial.Closed(failure)
	if !isClosed && (!known || ctx.Err() != nil || !mayHaveMoved(failure)) {
		return failure
	}
	now, err := to.cluster.leaderAddr(to.topic, to.index)
	if err != nil {
		return err
	}
	if now == addr && !isClosed {
		return failure
	}
	return to.runAt(ctx, now, f)
}

// mayHaveMoved reports whether an error may mean that another broker leads the partition now.
func mayHaveMoved(err error) bool {
	var failed *dial.Error
	return logs.IsElsewhere(err) || errors.Is(err, sarama.ErrUnknownTopicOrPartition) || errors.As(err, &failed)
}

// knownLeader returns the address of the partition's leader, as far as the last metadata tells.
func (to leaderRoute) knownLeader() (addr string, ok bool) {
	if to.asks || to.cluster.Guarded() || to.cluster.watch.isDoubted(to.topic) {
		return "", false
	}
	id, ok := to.cluster.Leader(to.topic, to.index)
	if !ok || to.believed >= 0 && to.believed != id {
		return "", false
	}
	for _, b := range to.cluster.Brokers() {
		if b.ID == id {
			return b.Addr, true
		}
	}
	return "", false
}

// runAt calls f with a connection to addr.
func (to leaderRoute) runAt(ctx context.Context, addr string, f func(*logs.Reader) error) error {
	c := to.cluster
	conn, err := to.connect(ctx, addr)
	if err != nil {
		c.watch.doubt(to.topic)
		return err
	}
	broken := false
	r := &logs.Reader{Topic: to.topic, Index: to.index, Versions: conn.versions}
	r.Ask = func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		limit := 2 * c.cfg.DialTimeout
		if req.Key() == int16(kmsg.Produce) {
			limit = logs.ReplicasTimeout
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		answer, err := dial.RoundTrip(ctx, conn, c.cfg.ClientID, req)
		broken = broken || err != nil || ctx.Err() != nil
		if err != nil {
			return nil, fmt.Errorf("broker %s: %w", addr, dial.Reason(err))
		}
		return answer, nil
	}
	err = f(r)
	if broken {
		conn.Close()
		to.conns.idle.Drop(addr)
		c.watch.doubt(to.topic)
		return err
	}
	conn.versions = r.Versions
	to.conns.idle.Put(addr, conn)
	return err
}

func (to leaderRoute) connect(ctx context.Context, addr string) (*leaderConn, error) {
	if conn, ok := to.conns.idle.Take(addr); ok {
		return conn, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*to.cluster.cfg.DialTimeout)
	defer cancel()
	conn, err := to.cluster.dialer.Dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("can't reach the leader of %s/%d: %w", to.topic, to.index, err)
	}
	return &leaderConn{Conn: conn}, nil
}
