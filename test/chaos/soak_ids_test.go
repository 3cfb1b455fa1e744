package chaos

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// ruleSettings has a window that outlasts every fault, and ends many times during a soak.
var ruleSettings = []string{"IDEMPOTENCY_KEYS=keyed-* header:id enforce window=2m", "IDEMPOTENCY_BYTES=1MiB"}

// soakIDs is the part of the soak whose messages have ids. One lane's ids are in the memory of the
// Oncegate that all others use. Another's are in a shared store, through an Oncegate of its own.
type soakIDs struct {
	store    *redis.Server
	sharer   *gate.Gate
	state    string // of sharer
	stumbles int
	lanes    []*idLane
	control  *idLane // its topic has no rule
}

// idLane sends each id with an idempotent producer. After its success, a producer without
// idempotence sends it again, to another partition.
type idLane struct {
	name, topic, bootstrap string
	sent, acked            atomic.Int64 // acked counts the ids with both successes
	lost, twice            int
}

func (w *world) prepareIDs(t *testing.T) *soakIDs {
	k := &soakIDs{store: redis.Start(t), state: filepath.Join(t.TempDir(), "state")}
	env := slices.Concat(ruleSettings, gateTimeouts, []string{"LOG_LEVEL=info", "STATE_DIR=" + k.state, "IDEMPOTENCY_STORE=redis://" + k.store.Addr})
	k.sharer = startGate(t, w.cluster.FaultyBootstrap(), "127.0.0.1", env...)
	k.lanes = []*idLane{
		{name: "keys in memory", topic: "keyed-memory", bootstrap: w.bootstrap(onceGate)},
		{name: "keys in a store", topic: "keyed-store", bootstrap: k.sharer.Bootstrap()},
	}
	k.control = &idLane{name: "ids without a rule", topic: "unkeyed", bootstrap: w.bootstrap(plainGate)}
	for _, l := range k.all() {
		w.cluster.CreateTopic(t, l.topic, partitions, nil)
	}
	return k
}

func (k *soakIDs) all() []*idLane { return append(slices.Clone(k.lanes), k.control) }

// start lets all lanes send. finish ends that, and waits for the last answers.
func (k *soakIDs) start(t *testing.T) (finish func()) {
	ctx, stop := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	for _, l := range k.all() {
		sending.Go(func() {
			if err := l.produce(ctx); err != nil {
				t.Errorf("%s: %v", l.name, err)
			}
		})
	}
	finish = func() { stop(); sending.Wait() }
	t.Cleanup(finish)
	return finish
}

// produce sends until ctx ends.
func (l *idLane) produce(ctx context.Context) error {
	var clients [2]*kgo.Client
	for i := range clients {
		r := run{name: fmt.Sprint(l.topic, "-", i), idempotent: i == 0, inFlight: 1}
		client, err := kgo.NewClient(append(r.options(l.bootstrap, l.topic), kgo.MaxBufferedRecords(1<<20))...)
		if err != nil {
			return err
		}
		defer client.Close()
		clients[i] = client
	}
	for ticks := time.Tick(2 * tick); ctx.Err() == nil; <-ticks {
		n := l.sent.Add(1) - 1
		message := func(partition int64) *kgo.Record { // all have the same value
			return &kgo.Record{Partition: int32(partition % partitions), Key: fmt.Append(nil, n), Value: []byte("equal"), Headers: []kgo.RecordHeader{{Key: "id", Value: fmt.Append(nil, n+1)}}}
		}
		clients[0].Produce(context.Background(), message(n), func(_ *kgo.Record, err error) {
			if err != nil {
				return
			}
			clients[1].TryProduce(context.Background(), message(n+1), func(_ *kgo.Record, err error) {
				if err == nil {
					l.acked.Add(1)
				}
			})
		})
	}
	limit, cancel := context.WithTimeout(context.Background(), finishTimeout)
	defer cancel()
	for _, client := range clients {
		if err := client.Flush(limit); err != nil {
			return err
		}
	}
	return nil
}

// stumble kills the store, or freezes it for longer than Oncegate waits. It loses nothing.
func (k *soakIDs) stumble(t *testing.T) {
	if k.stumbles++; k.stumbles%2 == 0 {
		k.store.Signal(sigStop)
		time.Sleep(2500 * time.Millisecond)
		k.store.Signal(sigCont)
		return
	}
	k.store.Kill()
	time.Sleep(300 * time.Millisecond)
	k.store.Restart(t)
}

// judge reads the topics, and returns what is wrong.
func (k *soakIDs) judge(t *testing.T, c *kafka.Cluster) (wrong []string) {
	for _, l := range k.all() {
		copies := make(map[string]int)
		eachStored(t, c, l.topic, func(e stored) { copies[e.Key]++ })
		for n := range l.sent.Load() {
			if got := copies[fmt.Sprint(n)]; got == 0 {
				l.lost++
			} else {
				l.twice += got - 1
			}
		}
		if sent := l.sent.Load(); l != k.control && (l.lost+l.twice > 0 || l.acked.Load() < sent) {
			wrong = append(wrong, fmt.Sprintf("%s: of %d ids, %d have both successes, %d are lost, and %d are stored twice", l.name, sent, l.acked.Load(), l.lost, l.twice))
		}
	}
	if k.control.twice == 0 {
		wrong = append(wrong, "keys: the control stored nothing twice")
	}
	if k.sharer.Metric(t, "oncegate_keys_store_errors_total") == 0 {
		wrong = append(wrong, "keys: Oncegate has noticed no fault of the store")
	}
	return wrong
}
