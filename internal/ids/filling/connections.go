package filling

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// Kafka asks the brokers about topics, over Oncegate's own connections.
type Kafka struct {
	Client  *kafkalog.LeaderClient
	Cluster interface {
		kafkalog.Cluster
		kafkalog.AnyBroker
	}

	forAny     queue
	forLeaders sync.Map    // a *queue for each address
	wasNoUse   atomic.Bool // the last answer of any broker was, so another is asked next
}

// Brokers admit only so many connections in a second. With each queue's place for a waiting write, one broker gets at most eight.
const (
	placesAtAny    = 2 // that leaves one of the cluster's links to clients
	placesAtLeader = 4
)

// maxQueueTime is how long a topic queues for a leader. That broker may hang, and its partitions may have other leaders by then.
const maxQueueTime = 5 * time.Second

var errBusy = errors.New("the leader is slow, or all connections to it are in use")

// asker asks Kafka for one caller.
type asker struct {
	*Kafka
	ticket   func() ticket
	patience time.Duration // for a leader, after which it counts as busy; 0 for the cluster's timeout
}

// once returns an asker for a caller that has only a few questions.
func (k *Kafka) once() asker { return asker{Kafka: k, ticket: func() ticket { return ticket{} }} }

// at calls f with a connection to the broker at addr. It may return errBusy.
func (k asker) at(ctx context.Context, topic, addr string, f func(*kafkalog.Reader) error) error {
	q, _ := k.forLeaders.LoadOrStore(addr, new(queue))
	queueing, cancel := context.WithTimeoutCause(ctx, maxQueueTime, errBusy)
	leave, err := q.(*queue).enter(queueing, placesAtLeader, k.ticket())
	cancel()
	if err != nil {
		return err
	}
	defer leave()
	began := time.Now()
	if k.patience > 0 {
		ctx, cancel = context.WithTimeout(ctx, k.patience)
		defer cancel()
	}
	err = kafkalog.RunAt(ctx, k.Client, k.Cluster, topic, addr, func(log *kafkalog.Reader) error {
		ask := log.Ask
		log.Ask = func(_ context.Context, req kmsg.Request) (kmsg.Response, error) { return ask(ctx, req) }
		return f(log)
	})
	if err != nil && k.patience > 0 && time.Since(began) >= k.patience {
		return errBusy
	}
	return err
}

// atAny calls f with a reader whose requests go to whichever broker answers.
func (k asker) atAny(ctx context.Context, topic string, f func(*kafkalog.Reader) error) error {
	leave, err := k.forAny.enter(ctx, placesAtAny, k.ticket())
	if err != nil {
		return err
	}
	defer leave()
	ask := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		return kafkalog.AskAny(ctx, k.Cluster, req, k.wasNoUse.Swap(false))
	}
	err = f(&kafkalog.Reader{Topic: topic, Ask: ask})
	if err != nil {
		k.wasNoUse.Store(true)
	}
	return err
}
