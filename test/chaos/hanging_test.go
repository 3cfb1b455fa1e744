package chaos

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kafka"
	"github.com/oncegate/oncegate/test/tier"
)

// trouble is a fault of one broker while clients produce, some directly to Kafka and some
// through Oncegate.
type trouble struct {
	name  string
	quick bool // runs without -full, too
	// bootstrap is the order in which clients and Oncegate get the brokers' addresses.
	// topic lists the brokers that hold the topic, its leader first. Broker 0 is the
	// active controller.
	bootstrap, topic []int
	strikes          int // the broker with the fault
	begin, end       func(*kafka.Broker)
}

// A hanging broker (SIGSTOP) neither refuses connections nor answers.
var hang, wake = (*kafka.Broker).Pause, (*kafka.Broker).Resume

var troubles = []trouble{
	{"the leader hangs", true, []int{0, 1, 2}, []int{1, 2, 0}, 1, hang, wake},
	{"a follower hangs", false, []int{0, 2, 1}, []int{2, 1, 0}, 1, hang, wake},
	{"the first bootstrap address hangs", false, []int{1, 2, 0}, []int{2, 0}, 1, hang, wake},
	{"the controller hangs", false, []int{1, 2, 0}, []int{1, 2}, 0, hang, wake},
	{"too few replicas are in sync", false, []int{0, 1, 2}, []int{1, 2}, 2, (*kafka.Broker).Kill, func(b *kafka.Broker) { b.Start() }},
}

const (
	troubleTime = 20 * time.Second
	// witnesses is the number of producers of each kind, on each way. How long a producer
	// waits is partly luck: it asks any broker for the new leader, and if that is the
	// hanging one, it waits for a timeout. But a delay in Oncegate would hit all of its
	// producers. So the fastest of them is compared with the median of the direct ones.
	witnesses = 5
	// slack is how much longer the fastest may take: a client's timeout and its retry. A
	// new direct producer may also wait for a timeout, at a bootstrap address. But after
	// that, it learns of the new leader at once.
	slack = 6 * time.Second
)

// A broker hangs, in each of its roles, or is missing. Producers behind Oncegate must not
// be worse off than producers that use Kafka directly at the same time: no more records
// fail or are stored twice, and neither running nor new producers wait much longer.
func TestTroubles_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	if *minutes > 0 || *recheck != "" {
		t.Skip("not with -minutes or -recheck")
	}
	kafka.RequireTools(t, missing())
	c := startKafka(t, clusterOptions())
	for _, x := range troubles {
		if x.quick || *full {
			t.Run(x.name, func(t *testing.T) { x.run(t, c) })
		}
	}
}

func (x trouble) run(t *testing.T, c *kafka.Cluster) {
	if err := c.Heal(); err != nil {
		t.Fatal(err)
	}
	first := (&world{cluster: c}).controller(t)
	broker := func(n int) *kafka.Broker { return c.Broker((first-1+int32(n))%3 + 1) }
	var bootstrap []string
	for _, n := range x.bootstrap {
		bootstrap = append(bootstrap, broker(n).Addr(kafka.Direct))
	}
	var on []int32
	for _, n := range x.topic {
		on = append(on, broker(n).ID)
	}
	topic := fmt.Sprintf("troubles-%d", topics.Add(1))
	c.CreateTopicOn(t, topic, on...)
	g := startGate(t, bootstrap, "127.0.0.1")

	var all []*witness
	for _, idempotent := range []bool{true, false} {
		for n := range witnesses {
			all = append(all, newWitness("direct", bootstrap, idempotent, n), newWitness("oncegate", []string{g.Bootstrap()}, idempotent, n))
		}
	}
	stop := make(chan struct{})
	var work sync.WaitGroup
	for _, w := range all {
		work.Go(func() { w.produce(t.Context(), topic, stop) })
	}
	time.Sleep(3 * time.Second)
	struck := broker(x.strikes)
	x.begin(struck)
	over := time.After(troubleTime)
	time.Sleep(time.Second)
	for _, w := range all { // new producers start
		work.Go(func() { w.began = w.begin(t.Context(), topic) })
	}
	<-over
	x.end(struck)
	time.Sleep(2 * time.Second)
	close(stop)
	work.Wait()

	copies := make(map[string]int)
	c.AwaitInSync(t, topic)
	eachStored(t, c, topic, func(s stored) { copies[s.Value]++ })
	fared := make(map[string]*tally)
	for _, w := range all {
		if fared[w.kind()] == nil {
			fared[w.kind()] = new(tally)
		}
		fared[w.kind()].add(w, copies)
	}
	for _, kind := range []string{"idempotent", "plain"} {
		control, o := fared["direct, "+kind], fared["oncegate, "+kind]
		t.Logf("%s\ndirect: %v\noncegate: %v", kind, control, o)
		if o.worseThan(control) {
			t.Errorf("%s producers are worse off through Oncegate than directly with Kafka", kind)
		}
	}
}

// tally holds the results of the producers of one kind.
type tally struct {
	sent, failed, copies, lost int
	silence, began             []time.Duration // of each producer
}

// add adds a producer's results. It compares the producer's acknowledgements with the log.
func (o *tally) add(w *witness, copies map[string]int) {
	for n := range w.sent {
		value := w.value(n)
		o.copies += max(0, copies[value]-1)
		if copies[value] == 0 && w.acked[value] {
			o.lost++
		}
	}
	o.sent += w.sent
	o.failed += w.failed
	o.silence, o.began = append(o.silence, w.silence), append(o.began, w.began)
}

func (o *tally) String() string {
	return fmt.Sprintf("%d sent, %d failed, %d copies too many, %d lost; silent for %v; a new producer begins in %v",
		o.sent, o.failed, o.copies, o.lost, round(o.silence), round(o.began))
}

func round(all []time.Duration) (text []time.Duration) {
	for _, d := range all {
		text = append(text, d.Round(100*time.Millisecond))
	}
	return text
}

func (o *tally) worseThan(control *tally) bool {
	later := func(mine, theirs []time.Duration) bool {
		return slices.Min(mine) > slices.Sorted(slices.Values(theirs))[len(theirs)/2]+slack
	}
	return o.failed > control.failed || o.copies > control.copies || o.lost > control.lost ||
		later(o.silence, control.silence) || later(o.began, control.began)
}

// witness is a producer that records its own results.
type witness struct {
	way        string
	bootstrap  []string
	idempotent bool
	number     int

	mu      sync.Mutex
	sent    int
	acked   map[string]bool
	failed  int
	last    time.Time     // answer
	silence time.Duration // the longest time without an acknowledgement
	began   time.Duration // how long a new producer took for its first record
}

func newWitness(way string, bootstrap []string, idempotent bool, number int) *witness {
	return &witness{way: way, bootstrap: bootstrap, idempotent: idempotent, number: number, acked: make(map[string]bool)}
}

func (w *witness) kind() string {
	if w.idempotent {
		return w.way + ", idempotent"
	}
	return w.way + ", plain"
}

// value returns the value of the nth record.
func (w *witness) value(n int) string { return fmt.Sprintf("%s %d:%d", w.kind(), w.number, n) }

// client returns a client with timeouts that are usual for a service.
func (w *witness) client(topic string) (*kgo.Client, error) {
	opts := []kgo.Opt{
		kgo.SeedBrokers(w.bootstrap...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.ProduceRequestTimeout(2 * time.Second), kgo.RequestTimeoutOverhead(2 * time.Second), kgo.DialTimeout(2 * time.Second),
		kgo.RecordDeliveryTimeout(30 * time.Second),
	}
	if !w.idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	return kgo.NewClient(opts...)
}

// produce writes a record every 50 ms until stop is closed.
func (w *witness) produce(ctx context.Context, topic string, stop <-chan struct{}) {
	client, err := w.client(topic)
	if err != nil {
		return
	}
	defer client.Close()
	w.last = time.Now()
	every := time.NewTicker(50 * time.Millisecond)
	defer every.Stop()
	for {
		value := w.value(w.sent)
		w.sent++
		client.Produce(ctx, kgo.StringRecord(value), func(_ *kgo.Record, err error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if err != nil {
				w.failed++
				return
			}
			w.acked[value] = true
			w.silence = max(w.silence, time.Since(w.last))
			w.last = time.Now()
		})
		select {
		case <-every.C:
		case <-stop:
			client.Flush(ctx)
			w.silence = max(w.silence, time.Since(w.last))
			return
		}
	}
}

// begin returns how long a new producer takes until its first record is stored.
func (w *witness) begin(ctx context.Context, topic string) time.Duration {
	from := time.Now()
	client, err := w.client(topic)
	if err == nil {
		client.ProduceSync(ctx, kgo.StringRecord("new"))
		client.Close()
	}
	return time.Since(from)
}
