package stores

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// BenchmarkConflicts measures what the count of open conflicts costs, on real Kafka. `make bench-conflicts` runs it.
func BenchmarkConflicts(b *testing.B) {
	if *reference == "" {
		b.Skip("-reference is missing")
	}
	k := startKafka(b)
	b.Run("healthy", func(b *testing.B) { benchHealthy(b, k) })
	b.Run("million-repeats", func(b *testing.B) { benchMillionRepeats(b, k) })
}

func newDecidingSide(b *testing.B, k *kafka.Cluster, topic, program string) *side {
	s := newSide(b, k, topic)
	k.CreateTopic(b, topic+"-skipped", 3, map[string]string{"message.timestamp.type": "LogAppendTime"})
	s.pod = s.startDeciding(b, k, program)
	s.client = newClient(b, s.pod.Bootstrap())
	return s
}

func (s *side) startDeciding(b *testing.B, k *kafka.Cluster, program string) *gate.Gate {
	return gate.Start(b, program, k.Bootstrap(), "127.0.0.1", "LOG_LEVEL=info", "IDEMPOTENCY_STORE=redis://"+s.store.Addr,
		fmt.Sprintf("IDEMPOTENCY_KEYS=%s header:id enforce compare=content dead-letter=%[1]s-skipped", s.topic))
}

// Each side has one pod, which is thus the reader.
func benchHealthy(b *testing.B, k *kafka.Cluster) {
	const count, rounds = 100_000, 15
	names := []string{"reference", "this"}
	sides := []*side{newDecidingSide(b, k, names[0], *reference), newDecidingSide(b, k, names[1], binary)}
	var ratios []float64
	for round := range 1 + rounds {
		var took [2]float64
		for turn := range sides {
			i := (turn + round) % 2
			took[i] = sides[i].send(b, count)
		}
		if round > 0 { // the first warms up
			ratios = append(ratios, took[0]/took[1])
		}
	}
	b.ReportMetric(quantile(ratios, 0.5), "throughput/reference")
	b.ReportMetric(slices.Min(ratios), "worst")
	b.ReportMetric(slices.Max(ratios), "best")
	for i, s := range sides {
		s.reportWork(b, names[i])
		b.ReportMetric(ofProcess(b, s.pod, "status", "VmHWM:")/1024, names[i]+"-peak-MiB")
	}
}

// The repeats lie between the first conflict and the second. The third comes just after the reader was killed.
func benchMillionRepeats(b *testing.B, k *kafka.Cluster) {
	const ids, repeats, goal = 100_000, 1_000_000, 30 * time.Second
	s := newDecidingSide(b, k, "million", binary)
	s.send(b, ids)
	pods := []*gate.Gate{s.pod, s.startDeciding(b, k, binary), s.startDeciding(b, k, binary)}
	received := func() (kB float64) {
		for _, pod := range pods {
			kB += ofProcess(b, pod, "io", "rchar:") / 1000
		}
		return kB
	}
	sender := newClient(b, pods[2].Bootstrap(), kgo.ProducerLinger(0))
	conflict := func(name string, open int) {
		began, before := time.Now(), received()
		if err := sender.ProduceSync(b.Context(), message(s.topic, int64(open), 0)).FirstErr(); err != nil {
			b.Fatal(err)
		}
		lags := func(pod *gate.Gate) bool {
			return !strings.Contains(pod.Log(b), fmt.Sprintf(`"open": %d`, open))
		}
		if !wait.For(goal, func() bool { return !slices.ContainsFunc(pods, lags) }) {
			b.Fatalf("the %s conflict does not show on all pods within %v", name, goal)
		}
		b.ReportMetric(time.Since(began).Seconds(), name+"-s")
		b.ReportMetric(received()-before, name+"-kB")
	}
	conflict("first", 1)
	for range repeats / ids {
		s.next = 0
		s.send(b, ids)
	}
	time.Sleep(10 * time.Second) // the reader has read each once
	conflict("second", 2)
	all := pods
	pods[0].Kill()
	pods = pods[1:]
	conflict("third", 3)

	// The control: without the store's entry, a new pod must read all.
	for _, pod := range pods {
		pod.Kill()
	}
	s.store.Do(b, "flushall")
	began := time.Now()
	pods = all[:1]
	pods[0].Restart(b)
	wait.Until(b, "a new pod has counted", func() bool { return strings.Contains(pods[0].Log(b), `"open": 3`) })
	b.ReportMetric(time.Since(began).Seconds(), "all-s")
	b.ReportMetric(received(), "all-kB")
	for _, pod := range all[1:] { // a pod must outlive its test
		pod.Restart(b)
	}
}
