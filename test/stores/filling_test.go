package stores

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/figures"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func startKafka(t testing.TB) *kafka.Cluster {
	return kafka.Start(t, kafka.Options{Version: kafka.Chosen(), Brokers: 1})
}

func startPod(t testing.TB, k *kafka.Cluster, topic, store, rebuild string) *gate.Gate {
	t.Helper()
	return gate.Start(t, binary, k.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS="+topic+" header:id enforce",
		"IDEMPOTENCY_STORE="+withGroups(store), "IDEMPOTENCY_REBUILD="+rebuild, "LOG_LEVEL=info")
}

// recordsIn returns how many records a topic has.
func recordsIn(t *testing.T, k *kafka.Cluster, topic string) (count int64) {
	t.Helper()
	ends, err := k.Admin().ListEndOffsets(t.Context(), topic)
	if err != nil || ends.Error() != nil {
		t.Fatal(err, ends.Error())
	}
	for _, end := range ends[topic] {
		count += end.Offset
	}
	return count
}

// race is three producers that send the same ids, each through its own pod.
type race struct {
	allowed [3]atomic.Int64 // each sends the ids below this
	acked   [3]atomic.Int64
}

// raceStep is how many ids a producer sends at once.
const raceStep = 5

func (r *race) produce(ctx context.Context, n int, c *kgo.Client, topic string) {
	for ctx.Err() == nil {
		first := r.acked[n].Load()
		var all []*kgo.Record
		for id := first; id < min(first+raceStep, r.allowed[n].Load()); id++ {
			all = append(all, message(topic, id, 0))
		}
		if c.ProduceSync(ctx, all...).FirstErr() == nil {
			r.acked[n].Add(int64(len(all)))
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// run lets some producers go on to an id, and waits until they have passed another.
func (r *race) run(t *testing.T, to, passed int64, producers ...int) {
	t.Helper()
	for _, n := range producers {
		r.allowed[n].Store(to)
	}
	for _, n := range producers {
		wait.Until(t, "a producer gets its successes", func() bool { return r.acked[n].Load() >= passed })
	}
}

// Ten times, the store fails over to a replica that is behind. The pod that has written the lost ids dies, too, while the other
// two are about to repeat them. Only what was in flight may be stored twice.
func TestFailoversWithFilling(t *testing.T) {
	k := startKafka(t)
	for rebuild, failovers := range map[string]int{"on": 10, "off": 2} {
		t.Run("rebuild="+rebuild, func(t *testing.T) {
			topic, s := "failovers-"+rebuild, startSentinel(t)
			k.CreateTopic(t, topic, partitions, nil)
			// A Sentinel promotes no replica that was cut off for ten times this long. On a busy machine, a round takes that.
			s.sentinel.Do(t, "sentinel", "set", "main", "down-after-milliseconds", 2000)
			var r race
			var pods []*gate.Gate
			var sending sync.WaitGroup
			ctx, stop := context.WithCancel(t.Context())
			defer sending.Wait()
			defer stop()
			for n := range 3 {
				pods = append(pods, startPod(t, k, topic, s.url, rebuild))
				c := newClient(t, pods[n].Bootstrap())
				context.AfterFunc(ctx, c.Close) // an idempotent client ignores a context that ends
				sending.Go(func() { r.produce(ctx, n, c, topic) })
			}
			inFlight, sent := make(map[int64]bool), int64(0)
			for round := range failovers {
				r.run(t, sent+100, sent+100, 0, 1, 2)
				s.master.Starve(t)
				ahead := round % 3
				r.run(t, sent+1000, sent+600, ahead) // long enough for a bookmark to move
				r.run(t, sent+1000, sent+120, 0, 1, 2)
				first := r.acked[ahead].Load()
				s.master.Kill()
				pods[ahead].Kill()
				for id := first; id < r.acked[ahead].Load()+raceStep; id++ {
					inFlight[id] = true
				}
				pods[ahead].Restart(t)
				s.replica.AwaitMaster(t)
				sent += 1000
				r.run(t, sent, sent, 0, 1, 2)
				s.master, s.replica = s.replica, redis.Start(t)
				s.replica.Follow(t, s.master)
				s.sentinel.Await(t, s.replica.Addr, "sentinel", "replicas", "main")
			}
			copies := copiesIn(t, k, topic)
			var lost, twice, excused int
			for id := range sent {
				switch {
				case copies[id] == 0:
					lost++
				case copies[id] == 2 && inFlight[id]:
					excused++
				case copies[id] > 1:
					twice++
				}
			}
			result := fmt.Sprintf("IDEMPOTENCY_REBUILD=%s: %d failovers, %d ids, %d lost, %d twice, and %d twice that were in flight", rebuild, failovers, sent, lost, twice, excused)
			figures.Printf("%s", result)
			if lost > 0 || (twice == 0) != (rebuild == "on") {
				t.Error(result)
			}
		})
	}
}

// copiesIn counts the records of a topic, by their ids.
func copiesIn(t *testing.T, k *kafka.Cluster, topic string) map[int64]int {
	copies, c := make(map[int64]int), newClient(t, k.Bootstrap()[0], kgo.ConsumeTopics(topic))
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	for left := recordsIn(t, k, topic); left > 0; {
		fetched := c.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			t.Fatal(err)
		}
		for r := range fetched.RecordsAll() {
			id, _ := strconv.ParseInt(string(r.Headers[0].Value), 10, 64)
			copies[id]++
			left--
		}
	}
	return copies
}
