package endpoint

import (
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/upstream"
)

// Kafka is the cluster that the endpoints lead to.
type Kafka struct {
	Dialer    *upstream.Dialer
	Cluster   *upstream.Cluster
	Bootstrap []string
	Log       *zap.Logger
	// OnUse gets each address that a client uses, and OnFailure each one that a client could not be connected to. They may
	// only be set before the first client comes.
	OnUse, OnFailure func(addr string)

	topics   atomic.Pointer[topics.Table]
	standbys standbys
	mu       sync.Mutex
	lastDial dialResult
}

// NewKafka returns a cluster of which no topic is known yet.
func NewKafka(dialer *upstream.Dialer, cluster *upstream.Cluster, bootstrap []string, log *zap.Logger) *Kafka {
	k := &Kafka{Dialer: dialer, Cluster: cluster, Bootstrap: bootstrap, Log: log}
	k.OnUse = func(string) {}
	k.OnFailure = func(string) {}
	k.topics.Store(topics.New())
	return k
}

// Topics returns the topics of the cluster that was reached last.
func (k *Kafka) Topics() *topics.Table { return k.topics.Load() }

// NoteCluster is called with the id of the cluster that the upstream addresses lead to.
// Producer ids, topics and windows belong to one cluster. After a failover or a wipe, the same producer ids are given out
// again, so nothing that was known of the former cluster may be used.
func (k *Kafka) NoteCluster(id string) {
	before := k.topics.Load()
	if before.BelongTo(id) {
		return
	}
	next := topics.New()
	next.BelongTo(id)
	k.Cluster.Move(id)
	swapped := k.topics.CompareAndSwap(before, next)
	if swapped {
		notice.OtherCluster.Log(k.Log, zap.String("cluster_id", id), zap.String("before", before.ClusterID()))
	}
}

// dialResult is the result of the last attempt to connect a client to a broker.
type dialResult struct {
	since time.Time // the first failure after the last success
	err   error     // nil after a success
}

// NoteDial records the outcome of an attempt to connect a client.
func (k *Kafka) NoteDial(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil && k.lastDial.err == nil {
		k.lastDial.since = time.Now()
	}
	k.lastDial.err = err
}

// Unreachable returns for how long all attempts to connect a client to a broker have failed, and the
// last error. It returns zero and nil if the last attempt succeeded, or if there was none.
func (k *Kafka) Unreachable() (time.Duration, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.lastDial.err == nil {
		return 0, nil
	}
	return time.Since(k.lastDial.since), k.lastDial.err
}
