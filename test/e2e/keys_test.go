package e2e

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kafka"
	"github.com/oncegate/oncegate/test/redis"
)

var crashes = flag.Int("crashes", 5, "how often each of the five programs of TestKeysOutliveKills crashes")

const (
	programs = 5
	perRun   = 150 // new messages of each run
	again    = 100 // messages that each run sends again
)

// Programs crash at any moment, start again, and send their last messages once more, to any
// partition. Meanwhile Oncegate is killed and frozen, brokers are killed, and leaders move. With
// keys, each message is stored exactly once, though all have the same value. Without, many are
// stored several times. With a shared store, it does not matter through which Oncegate a message
// comes.
func TestKeysOutliveKills(t *testing.T) {
	cluster := newest.Get(t)
	t.Run("control", func(t *testing.T) {
		topic := newTopic(t, cluster)
		crashAndRepeat(t, topic, cluster.Bootstrap())
		if twice, _ := count(t, cluster, topic); twice == 0 {
			t.Error("the crashes caused no duplicates, so the test has shown nothing")
		}
	})
	t.Run("oncegate", func(t *testing.T) {
		topic := newTopic(t, cluster)
		o := startOncegate(t, cluster.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS="+topic+" header:id enforce", "STATE_DIR="+t.TempDir())
		done := make(chan struct{})
		go func() {
			defer close(done)
			crashAndRepeat(t, topic, []string{o.Bootstrap()})
		}()
		killed, frozen := 0, 0
		for n, running := 1, true; running; n++ {
			select {
			case <-done:
				running = false
				continue
			case <-time.After(time.Duration(300+rand.IntN(900)) * time.Millisecond):
			}
			switch n % 6 {
			case 2, 4:
				frozen++
				freeze(o, 2*time.Second)
				continue
			case 3:
				restartBroker(t, cluster)
			case 5:
				cluster.MoveLeader(t, topic, rand.Int32N(partitions))
			}
			killed++
			o.Kill()
			o.Restart(t)
		}
		twice, missing := count(t, cluster, topic)
		if twice+missing > 0 {
			t.Errorf("%d messages are stored more than once, and %d are lost", twice, missing)
		}
		if killed == 0 {
			t.Error("the programs ended before the first kill, so the test has shown nothing")
		}
		t.Logf("%d crashes; Oncegate was killed %d times and frozen %d times, and left out %d records since the last kill", programs**crashes, killed, frozen, o.Metric(t, `oncegate_keyed_records_total{result="left_out"}`))
	})
	t.Run("shared", func(t *testing.T) { shareKeys(t, cluster) })
}

// For record keys, Oncegate asks the broker whether the topic is compacted. Kafka 4 refuses old
// versions of this question.
func TestRecordKeys(t *testing.T) {
	cluster := newest.Get(t)
	topic := newTopic(t, cluster)
	o := startOncegate(t, cluster.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS="+topic+" key enforce")
	for partition := range int32(2) {
		client, err := kgo.NewClient(kgo.SeedBrokers(o.Bootstrap()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(30*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: partition, Key: []byte("a"), Value: []byte("b")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	ends, err := cluster.Admin().ListEndOffsets(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	if again, _ := ends.Lookup(topic, 1); again.Offset != 0 {
		t.Error("the same record is stored in another partition, too")
	}
}

// shareKeys runs the programs with three Oncegates that share a store of keys. A program connects
// to any of them each time. They are killed and frozen at any moment, and so is the store.
func shareKeys(t *testing.T, cluster *kafka.Cluster) {
	topic, store := newTopic(t, cluster), redis.Start(t)
	var all []*oncegate
	var bootstraps [][]string
	for range 3 {
		o := startOncegate(t, cluster.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS="+topic+" header:id enforce", "IDEMPOTENCY_STORE=redis://"+store.Addr)
		all, bootstraps = append(all, o), append(bootstraps, []string{o.Bootstrap()})
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		crashAndRepeat(t, topic, bootstraps...)
	}()
	killed, frozen, storeKilled := 0, 0, 0
	for n, running := 0, true; running; n++ {
		select {
		case <-done:
			running = false
			continue
		case <-time.After(time.Duration(200+rand.IntN(600)) * time.Millisecond):
		}
		o := all[rand.IntN(len(all))]
		switch {
		case n == 4:
			restartBroker(t, cluster)
		case n%5 == 3:
			cluster.MoveLeader(t, topic, rand.Int32N(partitions))
		case n%5 == 2:
			store.Kill()
			store.Restart(t)
			storeKilled++
		case n%2 == 0:
			freeze(o, 3*time.Second)
			frozen++
		default:
			o.Kill()
			o.Restart(t)
			killed++
		}
	}
	twice, missing := count(t, cluster, topic)
	if twice+missing > 0 {
		t.Errorf("%d messages are stored more than once, and %d are lost", twice, missing)
	}
	if frozen == 0 {
		t.Error("the programs ended before the first fault, so the test has shown nothing")
	}
	leftOut := 0
	for _, o := range all {
		leftOut += o.Metric(t, `oncegate_keyed_records_total{result="left_out"}`)
	}
	t.Logf("Oncegates were killed %d times and frozen %d times, the store was killed %d times; %d records were left out since the last times", killed, frozen, storeKilled, leftOut)
}

// freeze stops an Oncegate for some time, and lets it go on.
func freeze(o *oncegate, atMost time.Duration) {
	o.Signal(syscall.SIGSTOP)
	time.Sleep(rand.N(atMost))
	o.Signal(syscall.SIGCONT)
}

// restartBroker kills a broker and starts it again.
func restartBroker(t *testing.T, cluster *kafka.Cluster) {
	t.Helper()
	b := cluster.Broker(1 + activeController(t, cluster)%3) // without the controller, Kafka may stand still for long
	b.Kill()
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
}

// crashAndRepeat runs the programs until each message has had a success. Each time, a program
// chooses one of the bootstraps.
func crashAndRepeat(t *testing.T, topic string, bootstraps ...[]string) {
	t.Helper()
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	var running sync.WaitGroup
	for p := range programs {
		running.Go(func() {
			opts := []kgo.Opt{
				kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codecs[p]),
				kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.ProducerLinger(5 * time.Millisecond), kgo.MaxBufferedRecords(2 * perRun),
			}
			if p%2 == 0 {
				opts = append(opts, kgo.DisableIdempotentWrite())
			}
			succeeded := make([]atomic.Bool, (*crashes+1)*perRun)
			for run := range *crashes + 1 {
				client, err := kgo.NewClient(append(opts, kgo.AlwaysRetryEOF(), kgo.SeedBrokers(bootstraps[rand.IntN(len(bootstraps))]...))...)
				if err != nil {
					t.Error(err)
					return
				}
				ctx, crash := context.WithTimeout(t.Context(), 3*time.Minute) // a broker may need long to start on a busy machine
				last := run == *crashes
				if !last {
					time.AfterFunc(time.Duration(100+rand.IntN(1500))*time.Millisecond, crash)
				}
				for n := range (run + 1) * perRun {
					// The last run also sends what has had no success. If it sent all, it could hide a loss.
					if n < run*perRun-again && (!last || succeeded[n].Load()) {
						continue
					}
					client.Produce(ctx, &kgo.Record{
						Partition: rand.Int32N(partitions), Value: []byte("equal"),
						Headers: []kgo.RecordHeader{{Key: "id", Value: fmt.Append(nil, p, "-", n)}},
					}, func(_ *kgo.Record, err error) {
						if err == nil {
							succeeded[n].Store(true)
						} else if last {
							t.Errorf("program %d: %v", p, err)
						}
					})
				}
				if last {
					client.Flush(ctx)
				} else {
					<-ctx.Done()
				}
				client.Close()
				crash()
			}
		})
	}
	running.Wait()
}

// copiesOf returns how often each id is stored.
func copiesOf(t *testing.T, cluster *kafka.Cluster, topic string) map[string]int {
	t.Helper()
	time.Sleep(200 * time.Millisecond) // a broker may still be storing requests of clients that have gone
	cluster.AwaitInSync(t, topic)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ends, err := cluster.Admin().ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	left := int64(0)
	for p := range int32(partitions) {
		o, _ := ends.Lookup(topic, p)
		left += o.Offset
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap()...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	copies := make(map[string]int)
	for left > 0 && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			copies[string(r.Headers[0].Value)]++
			left--
		})
	}
	return copies
}

// count returns how many messages are stored more than once, and how many are not stored.
func count(t *testing.T, cluster *kafka.Cluster, topic string) (twice, missing int) {
	t.Helper()
	copies := copiesOf(t, cluster, topic)
	for p := range programs {
		for n := range (*crashes + 1) * perRun {
			switch id := fmt.Sprint(p, "-", n); copies[id] {
			case 0:
				missing++
			case 1:
			default:
				twice++
			}
		}
	}
	return twice, missing
}
