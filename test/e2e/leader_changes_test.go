package e2e

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/referee"
	foreign "github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// lane is a producer and its way to Kafka.
type lane struct {
	library   foreign.Library
	name      string
	bootstrap []string
	history   *referee.History
	sent      int64
	answered  atomic.Int64
	err       error // of the program
}

// The ways to Kafka. Replicas are two Oncegates behind one address; each
// connection goes to one of them.
const direct, sidecar, replicas = "direct", "sidecar", "replicas"

// load is the task of a library.
type load struct {
	library   foreign.Library
	producers int      // on each way
	ways      []string // in addition to the control, which uses Kafka directly
}

// Clients themselves sometimes fail, also if they use Kafka directly. If a leader moves away and
// comes back, it can refuse a batch with NOT_LEADER and the next one with OUT_OF_ORDER. Then the
// client gives new numbers to all batches in flight, and some are stored already. This happens
// to about every third producer. If Oncegate itself caused it, it would happen at every move.
const ownRenumbered = 2 // for each producer

// The old librdkafka has a race between its threads: the new leader's thread can send the next batch
// before the old leader's thread has put the refused one back. Kafka then skips a batch or reports a
// gap, and the producer stops for good. On a busy machine this harms about one producer in twenty,
// mostly right after a connection has broken.
const ownRace = 3 // at most one producer in three may be harmed

// Idempotent producers write while leaders move all the time and a broker restarts. Brokers
// often refuse all five batches in flight at once. Through Oncegate there must not be more
// duplicates or failed records than directly with Kafka at the same time.
func TestLeadersKeepMoving_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	c := mortal.Get(t)
	ways := map[string][]string{direct: c.Bootstrap()}
	ways[sidecar] = []string{startOncegate(t, c.Bootstrap(), "127.0.0.1").Bootstrap()}
	ways[replicas] = []string{startReplicas(t, c.Bootstrap())}
	keepMoving(t, mover{cluster: c}, ways, 15*time.Second,
		load{foreign.OldLibrdkafka, 3, []string{sidecar}},
		load{foreign.Confluent, 2, []string{sidecar, replicas}}, // a new librdkafka
		load{foreign.FranzGo, 1, []string{replicas}})
}

func keepMoving(t *testing.T, m mover, ways map[string][]string, lasts time.Duration, loads ...load) {
	t.Helper()
	c, topic := m.cluster, fmt.Sprintf("moving-%d", time.Now().UnixNano())
	c.CreateTopic(t, topic, movingPartitions, nil)
	var lanes []*lane
	for _, p := range loads {
		kafka.RequireTools(t, p.library.Missing())
		if _, err := p.library.Installed(); err != nil { // now, or the others would write meanwhile
			t.Fatal(err)
		}
		for _, way := range append([]string{direct}, p.ways...) {
			for n := range p.producers {
				lanes = append(lanes, &lane{library: p.library, name: fmt.Sprintf("%s/%s/%d", p.library.Name, way, n+1), bootstrap: ways[way], history: referee.NewHistory()})
			}
		}
	}
	m.topic = topic
	produceAll(t, topic, lanes, func() { m.disturb(t, lasts) })
	if m.moves < 5 {
		t.Errorf("leaders moved only %d times", m.moves)
	}
	log := readAll(t, c, topic)
	for _, p := range loads {
		control := sum(t, log, lanes, p.library.Name+"/"+direct)
		t.Logf("%-18s %-8s %v", p.library.Name, direct, control)
		control.renumbered += int64(p.producers) * ownRenumbered
		old := p.library.Name == foreign.OldLibrdkafka.Name
		if old {
			// One producer in twenty asks a partition's former leader for ever. It only
			// matters that none gets an error.
			control.unanswered = control.sent
		}
		for _, way := range p.ways {
			r := sum(t, log, lanes, p.library.Name+"/"+way)
			control.skipped = 0
			t.Logf("%-18s %-8s %v", p.library.Name, way, r)
			if old && r.harmed <= int64(p.producers/ownRace) {
				r.failed, r.skipped = 0, 0
			}
			if r.acked == 0 || r.worseThan(control) {
				t.Errorf("%s is worse off through Oncegate (%s) than directly with Kafka:\n%v\n%v", p.library.Name, way, r, control)
			}
		}
	}
}

// produceAll lets all lanes produce while disturb runs.
func produceAll(t *testing.T, topic string, lanes []*lane, disturb func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stop := make(chan struct{})
	var producing sync.WaitGroup
	for _, l := range lanes {
		producing.Go(func() { l.err = l.produce(ctx, topic, stop) })
	}
	for _, l := range lanes {
		wait.For(wait.Limit, func() bool { return l.answered.Load() > 0 })
	}
	disturb()
	close(stop)
	// Records that are still unanswered after this time will never be answered.
	late := time.AfterFunc(30*time.Second, cancel)
	defer late.Stop()
	producing.Wait()
	for _, l := range lanes {
		if l.err != nil {
			text := l.err.Error()
			t.Logf("%s: %s", l.name, text[:min(len(text), 400)])
		}
	}
}

// unanswered is the highest number of records that a producer has in flight. So they don't
// pile up on a slow machine.
const unanswered = 400

// movingPartitions is high, since each producer goes on from one partition to the next. A
// broker's answers matter most where it doesn't know the producer yet.
const movingPartitions = 60

// produce writes until stop is closed. It sends about ten batches to a partition and goes on
// to the next, whose leader may have moved since the client's last metadata.
func (l *lane) produce(ctx context.Context, topic string, stop <-chan struct{}) error {
	p, err := l.library.Start(ctx, foreign.Job{Bootstrap: l.bootstrap, Topic: topic, Client: l.name, Idempotent: true}, func(a foreign.Answer) {
		ack := referee.Ack{Client: l.name, Seq: a.Seq, Partition: a.Partition, Offset: -1}
		if a.Err != nil {
			ack.Error = a.Err.Error()
		}
		l.history.Ack(ack)
		l.answered.Add(1)
	})
	if err != nil {
		return err
	}
	every := time.NewTicker(25 * time.Millisecond)
	defer every.Stop()
	for {
		for n := 0; n < 15 && l.sent < l.answered.Load()+unanswered; n++ {
			l.history.Sent(referee.Record{Client: l.name, Seq: l.sent})
			if p.Send(int32(l.sent/50%movingPartitions), l.name, l.sent) != nil {
				return p.Close() // returns the reason why the program has ended
			}
			l.sent++
		}
		select {
		case <-every.C:
		case <-stop:
			return p.Close()
		}
	}
}

// figures counts what happened to the records of some lanes. copies have the same producer
// epoch as the first ones. renumbered says how often a client has changed its numbers, and
// renumberedCopies how many copies it has made that way. These are only printed: by chance the
// control often has none (see ownRenumbered), and one change can copy all records in flight.
//
// skipped are the records that Kafka has passed over. A broker that doesn't know a producer
// accepts any sequence. So after the refusal of its first batch, the second one can be stored
// first (KAFKA-15591), and librdkafka then takes both for stored. Oncegate prevents this.
//
// harmed are the producers that have failed or skipped records.
type figures struct{ sent, acked, failed, unanswered, copies, renumbered, renumberedCopies, skipped, harmed, lost, reordered int64 }

func (f figures) String() string {
	return fmt.Sprintf("%d sent, %d failed, %d unanswered, %d duplicates, renumbered %d times with %d more duplicates, %d skipped by Kafka, %d lost otherwise, %d out of order", f.sent, f.failed, f.unanswered, f.copies, f.renumbered, f.renumberedCopies, f.skipped, f.lost, f.reordered)
}

// worseThan reports whether more went wrong than in the control, or whether less than half as
// many records were acknowledged.
func (f figures) worseThan(control figures) bool {
	return f.failed > control.failed || f.unanswered > control.unanswered || f.copies > control.copies || f.renumbered > control.renumbered || f.skipped > control.skipped ||
		f.lost > control.lost || f.reordered > control.reordered || 2*f.acked < control.acked
}

// readAll returns a topic's records, read directly from Kafka.
func readAll(t *testing.T, c *kafka.Cluster, topic string) (all []audit.Entry) {
	t.Helper()
	c.AwaitStored(t, topic)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	log, err := audit.OpenTopic(ctx, client, topic, audit.Selection{})
	if err != nil {
		t.Fatal(err)
	}
	for e, err := range log.Entries(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, audit.Entry{Partition: e.Partition, Offset: e.Offset, Value: bytes.Clone(e.Value), ProducerID: e.ProducerID, Epoch: e.Epoch, Sequence: e.Sequence})
	}
	return all
}

// numbers says which numbers a client has given to a record.
type numbers struct {
	producerID int64
	epoch      int16
}

// sum adds up the results of the lanes whose names begin with prefix.
func sum(t *testing.T, log []audit.Entry, lanes []*lane, prefix string) (f figures) {
	t.Helper()
	for _, l := range lanes {
		if !strings.HasPrefix(l.name, prefix) {
			continue
		}
		checker, err := referee.NewChecker(l.history)
		if err != nil {
			t.Fatal(err)
		}
		stored := make(map[numbers]map[string]bool)
		seen := make(map[string]bool)                    // with any numbers
		skipped, begun := int64(0), make(map[int32]bool) // partitions
		for _, e := range log {
			checker.Add(e)
			if !strings.HasPrefix(string(e.Value), l.name+":") {
				continue
			}
			if !begun[e.Partition] {
				begun[e.Partition] = true
				skipped += int64(e.Sequence)
			}
			n := numbers{e.ProducerID, e.Epoch}
			if stored[n] == nil {
				stored[n] = make(map[string]bool)
			}
			if stored[n][string(e.Value)] {
				f.copies++
			} else if seen[string(e.Value)] {
				f.renumberedCopies++
			}
			seen[string(e.Value)] = true
			stored[n][string(e.Value)] = true
		}
		f.renumbered += int64(max(0, len(stored)-1))
		r := checker.Report()
		f.sent += r.Sent
		f.acked += r.Acked
		f.failed += r.Failed
		f.unanswered += r.Unanswered
		f.skipped += skipped
		f.harmed += min(1, r.Failed+skipped)
		f.lost += max(0, r.Lost-skipped)
		f.reordered += r.Reordered
	}
	return f
}

// mover gives all partitions of a topic another leader, again and again.
type mover struct {
	cluster *kafka.Cluster
	topic   string
	moves   int
}

// disturb moves leaders for a while. Meanwhile a broker is stopped and started again.
func (m *mover) disturb(t *testing.T, lasts time.Duration) {
	t.Helper()
	b := m.cluster.Broker(1 + activeController(t, m.cluster)%3) // without the controller no leader moves
	back := make(chan error, 1)
	go func() {
		time.Sleep(lasts / 4)
		b.Stop() // if it was killed, the old librdkafka itself would sometimes store records twice
		time.Sleep(min(7*time.Second, lasts/4))
		back <- b.Start()
	}()
	over, running := time.After(lasts), true
	for running || over != nil {
		next := time.After(time.Second)
		if err := m.move(t.Context()); err != nil {
			t.Logf("moving the leaders: %v", err)
		} else {
			m.moves++
		}
		for waiting := true; waiting; {
			select {
			case err := <-back:
				running = false
				if err != nil {
					t.Error(err)
				}
			case <-over:
				over = nil
			case <-next:
				waiting = false
			}
		}
	}
}

// activeController returns the id of the active controller.
func activeController(t *testing.T, c *kafka.Cluster) int32 {
	t.Helper()
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = "__cluster_metadata"
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	r, err := c.Request(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return r.(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0].LeaderID
}

func (m *mover) move(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var change kadm.AlterPartitionAssignmentsReq
	var set kadm.TopicsSet
	for p := range int32(movingPartitions) {
		order := []int32{1, 2, 3}
		at := (int(p) + m.moves) % len(order)
		change.Assign(m.topic, p, slices.Concat(order[at:], order[:at]))
		set.Add(m.topic, p)
	}
	r, err := m.cluster.Admin().AlterPartitionAssignments(ctx, change)
	if err != nil {
		return err
	}
	if err := r.Error(); err != nil {
		return err
	}
	_, err = m.cluster.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, set)
	return err
}

// secondHost is the host of the second replica. Both replicas use the same ports.
const secondHost = "127.0.0.3"

// startReplicas runs two Oncegates with a balancer in front of them. Both advertise the
// balancer's address.
func startReplicas(t *testing.T, upstream []string) (balancer string) {
	t.Helper()
	first := startOncegate(t, upstream, kafka.FaultyHost)
	startOncegate(t, upstream, kafka.FaultyHost, fmt.Sprintf("LISTEN_ADDRESS=%s:%d", secondHost, first.Port), fmt.Sprintf("BROKER_LISTEN_BASE=%d", first.Port+1))
	for port := first.Port; port <= first.Port+gate.BrokerPorts; port++ {
		balance(t, fmt.Sprintf("%s:%d", kafka.FaultyHost, port), fmt.Sprintf("127.0.0.1:%d", port), fmt.Sprintf("%s:%d", secondHost, port))
	}
	return fmt.Sprintf("%s:%d", kafka.FaultyHost, first.Port)
}
