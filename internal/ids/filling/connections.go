package filling

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/progress"
)

// Kafka asks the brokers about topics, over Oncegate's own connections.
type Kafka struct {
	Client  *kafkalog.LeaderClient
	Cluster interface {
		kafkalog.Cluster
		kafkalog.AnyBroker
	}

	forAny     queue
	forLeaders sync.Map // a *leaderQueue for each address
}

// leaderQueue holds the topics that wait for a connection to one broker.
type leaderQueue struct {
	queue
	answers progress.Watch
}

// Brokers admit only so many connections in a second. With each queue's place for a waiting write, one broker gets at most eight.
const (
	placesAtAny    = 2 // that leaves one of the cluster's links to clients
	placesAtLeader = 4
)

// maxQueueSilence is how long a topic queues for a leader that answers nobody. That broker may hang, and its partitions may have
// other leaders by then. While it answers, topics keep their places: a new round would only add requests.
const maxQueueSilence = 5 * time.Second

var errBusy = errors.New("the leader is slow, or all connections to it are in use")

// asker asks Kafka for one caller.
type asker struct {
	*Kafka
	ticket   func() ticket
	patience time.Duration // for each answer of a leader, after which it counts as busy; 0 for the cluster's timeout
	// needsLogEnds says that no later round may be left to read what lies above the high watermarks.
	needsLogEnds bool
}

// once returns an asker for a caller that has only a few questions.
func (k *Kafka) once() asker { return asker{Kafka: k, ticket: func() ticket { return ticket{} }} }

// at calls f with a connection to the broker at addr. It may return errBusy.
func (k asker) at(ctx context.Context, topic, addr string, f func(*kafkalog.Reader) error) error {
	found, _ := k.forLeaders.LoadOrStore(addr, new(leaderQueue))
	q := found.(*leaderQueue)
	queueing, cancel := q.answers.Limit(ctx, maxQueueSilence, errBusy)
	leave, err := q.enter(queueing, placesAtLeader, k.ticket())
	cancel()
	if err != nil {
		return err
	}
	defer leave()
	v := &visit{Brokers: k.Cluster.Leaders(), patience: k.patience, answers: &q.answers, silentSince: time.Now()}
	err = kafkalog.RunAt(ctx, k.Client, v, topic, addr, f)
	if err != nil && k.patience > 0 && time.Since(v.silentSince) >= k.patience {
		return errBusy
	}
	return err
}

// visit is one use of a connection to a leader. It limits the time for each answer, and notes when one comes.
type visit struct {
	kafkalog.Brokers
	patience    time.Duration // see asker
	answers     *progress.Watch
	silentSince time.Time
}

func (v *visit) Timeout() time.Duration {
	if v.patience > 0 {
		return min(v.patience, v.Brokers.Timeout())
	}
	return v.Brokers.Timeout()
}

func (v *visit) RoundTrip(ctx context.Context, conn net.Conn, req kmsg.Request) (kmsg.Response, error) {
	resp, err := v.Brokers.RoundTrip(ctx, conn, req)
	if err == nil {
		v.silentSince = time.Now()
		v.answers.Note()
	}
	return resp, err
}

// atAny calls f with a reader whose requests go to whichever broker answers. A broker that has just started may lack a
// topic. So if f returns errGone or a broker's error code, it is called once more, with another broker.
func (k asker) atAny(ctx context.Context, topic string, f func(*kafkalog.Reader) error) error {
	leave, err := k.forAny.enter(ctx, placesAtAny, k.ticket())
	if err != nil {
		return err
	}
	defer leave()
	try := func(another bool) error {
		ask := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
			return kafkalog.AskAny(ctx, k.Cluster, req, another)
		}
		return f(&kafkalog.Reader{Topic: topic, Ask: ask})
	}
	err = try(false)
	if _, isRefusal := kafkaerr.Code(err); isRefusal || err == errGone {
		return try(true)
	}
	return err
}
