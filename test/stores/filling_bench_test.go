package stores

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// BenchmarkFilling measures what IDEMPOTENCY_REBUILD costs with a shared store, on real Kafka. `make bench-filling` runs it.
func BenchmarkFilling(b *testing.B) {
	k := startKafka(b)
	b.Run("payment", func(b *testing.B) { benchPayment(b, k) })
	b.Run("first-reading", func(b *testing.B) { benchFirstReading(b, k) })
	b.Run("thirty-pods", func(b *testing.B) { benchPods(b, k) })
}

// side is a topic with a store of its own, and a pod.
type side struct {
	topic     string
	store     *redis.Server
	pod       *gate.Gate
	client    *kgo.Client
	next      int64    // the next id
	bookmarks []string // their names
}

func newSide(b *testing.B, k *kafka.Cluster, topic string) *side {
	k.CreateTopic(b, topic, partitions, nil)
	s := &side{topic: topic, store: redis.Start(b, "--appendonly", "no")}
	s.client = newClient(b, k.Bootstrap()[0])
	return s
}

// start starts a pod, through which the side sends from then on.
func (s *side) start(b *testing.B, k *kafka.Cluster, rebuild string) *side {
	s.pod = startPod(b, k, s.topic, "redis://"+s.store.Addr, rebuild)
	s.client = newClient(b, s.pod.Bootstrap(), kgo.ProducerLinger(0))
	return s
}

// send sends messages of 100 bytes with new ids, and returns how many seconds that took.
func (s *side) send(b *testing.B, count int) float64 {
	began := time.Now()
	var first kgo.FirstErrPromise
	for range count {
		m := message(s.topic, s.next, 0)
		m.Value = fmt.Appendf(nil, "%0100d", s.next)
		s.client.Produce(b.Context(), m, first.Promise())
		s.next++
	}
	if err := first.Err(); err != nil {
		b.Fatal(err)
	}
	return time.Since(began).Seconds()
}

// awaitRead waits until the bookmarks have passed all that was sent.
func (s *side) awaitRead(b *testing.B) {
	const sum = `local sum = 0
for _, name in ipairs(ARGV) do sum = sum + tonumber(string.match(redis.call('GET', name), '^%d+')) end
return tostring(sum)`
	command := []any{"eval", sum, 0}
	for end := time.Now().Add(10 * time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if len(s.bookmarks) < partitions {
			s.bookmarks = strings.Fields(s.store.Do(b, "eval", "return table.concat(redis.call('KEYS', 'oncegate:read:*'), ' ')", 0))
			continue
		}
		command = command[:3]
		for _, name := range s.bookmarks {
			command = append(command, name)
		}
		if s.store.Do(b, command...) == fmt.Sprint(s.next) {
			return
		}
	}
	b.Fatal("the topic is not read")
}

// numberAfter returns the number that follows a label in a text.
func numberAfter(b *testing.B, text, label string) (n float64) {
	_, rest, _ := strings.Cut(text, label)
	if _, err := fmt.Sscan(rest, &n); err != nil {
		b.Fatalf("%s: %v", label, err)
	}
	return n
}

// ofProcess returns a number from one of the kernel's files about a pod.
func ofProcess(b *testing.B, pod *gate.Gate, file, label string) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pod.PID(), file))
	if err != nil {
		b.Fatal(err)
	}
	return numberAfter(b, string(text), label)
}

// reportWork reports the processor time that the pod and the store have taken for each id.
func (s *side) reportWork(b *testing.B, name string) {
	info, perID := s.store.Do(b, "info", "cpu"), 1e6/float64(s.next)
	b.ReportMetric(perID*numberAfter(b, s.pod.Page(b, "/metrics"), "\nprocess_cpu_seconds_total "), name+"-oncegate-µs/id")
	b.ReportMetric(perID*(numberAfter(b, info, "used_cpu_sys:")+numberAfter(b, info, "used_cpu_user:")), name+"-store-µs/id")
}

func quantile(all []float64, q float64) float64 {
	return slices.Sorted(slices.Values(all))[int(q*float64(len(all)))]
}

// Each side gets about 100 single payments a second, in turns.
func benchPayment(b *testing.B, k *kafka.Cluster) {
	sides := []*side{newSide(b, k, "payment-off").start(b, k, "off"), newSide(b, k, "payment-on").start(b, k, "on")}
	const warmUp = 2000
	var waits [2][]float64
	for n := range warmUp + 6000 {
		if took := sides[n%2].send(b, 1); n >= warmUp {
			waits[n%2] = append(waits[n%2], took)
			time.Sleep(4 * time.Millisecond)
		}
	}
	b.ReportMetric(1000*quantile(waits[0], 0.5), "off-median-ms")
	b.ReportMetric(quantile(waits[1], 0.5)/quantile(waits[0], 0.5), "median-on/off")
	b.ReportMetric(quantile(waits[1], 0.99)/quantile(waits[0], 0.99), "p99-on/off")
}

// The large topic is read between two small ones.
func benchFirstReading(b *testing.B, k *kafka.Cluster) {
	var took []float64
	for n, count := range []int{1_000_000, 10_000_000, 1_000_000} {
		s := newSide(b, k, fmt.Sprint("first-", n))
		s.send(b, count)
		began := time.Now()
		s.start(b, k, "on").awaitRead(b)
		took = append(took, time.Since(began).Seconds())
		if n == 1 {
			b.ReportMetric(ofProcess(b, s.pod, "status", "VmHWM:")/1024, "10M-peak-MiB")
			s.reportWork(b, "10M")
		}
		s.pod.Kill()
		s.pod.Process = nil
		s.store.Kill()
	}
	b.ReportMetric(took[1], "10M-s")
	b.ReportMetric(2*took[1]/(took[0]+took[2]), "10M/1M")
}

// The pods follow a topic for a while. Then the store is emptied, so that all have the same gap. It counts the bytes that they
// receive, from Kafka and from the store.
func benchPods(b *testing.B, k *kafka.Cluster) {
	read := make(map[int]float64)
	for _, count := range []int{1, 30} {
		s := newSide(b, k, fmt.Sprint("pods-", count))
		var pods []*gate.Gate
		for range count {
			pods = append(pods, startPod(b, k, s.topic, "redis://"+s.store.Addr, "on"))
		}
		for range 4 {
			s.send(b, 250_000)
			s.awaitRead(b)
		}
		s.store.Do(b, "flushall", "async")
		s.bookmarks = nil
		s.awaitRead(b)
		for _, pod := range pods {
			read[count] += ofProcess(b, pod, "io", "rchar:")
			pod.Kill()
			pod.Process = nil
		}
	}
	b.ReportMetric(read[30]/read[1], "bytes-30/1")
}
