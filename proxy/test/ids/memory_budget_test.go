package ids_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idfilter"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// heap returns the bytes that the process uses now, and all that it has ever allocated.
func heap() (used, allocated int64) {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc), int64(m.TotalAlloc)
}

// The memory budget counts requests as they came. So their records must not stay decompressed
// while they wait for Kafka.
func TestRuledBatchesWaitCompressed(t *testing.T) {
	const producers = 40 // each sends 0.9 MB
	r := NewRig(t, ByHeader, func(c *proxy.Config) { c.GiveUp = time.Minute })
	r.Insist(t, WithIDs(0, "first"))
	goOn := make(chan struct{})
	defer close(goOn)
	arrived := make(chan struct{}, 10*producers)
	r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		arrived <- struct{}{}
		fake.Hold(r.Broker, goOn)
		return nil, nil, false
	})
	value := []byte(strings.Repeat(`{"status":"paid"},`, 50_000))
	before, _ := heap()
	for i := range producers {
		record := kmsg.Record{Value: value, Headers: []kmsg.Header{{Key: "id", Value: fmt.Append(nil, i)}}}
		b := batches.Encode(kmsg.RecordBatch{Attributes: 2, ProducerID: -1}, 1, s2.EncodeSnappy(nil, batches.Records(record)))
		req := ProduceRequest(9, 1, Plain(0, "a", Recent))
		req.Topics[0].Partitions[0].Records = b
		r.Dial(t).Send(req)
		<-arrived
	}
	after, _ := heap()
	grown := after - before
	t.Logf("memory grew by %d MiB", grown>>20)
	if grown > int64(producers*len(value)/2) {
		t.Error("the records are kept decompressed")
	}
}

// A repeat that waits for its original takes more memory than a new record. The budget must count that. And its garbage must be
// little, since it comes faster than the collector frees it.
func TestWaitingRepeatsTakeWhatIsCounted_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t)
	const count = 50_000
	r := NewRig(t, ByHeader, NotFilling, Patient, func(c *proxy.Config) { c.IDs.Bytes, c.MemoryBudget, c.MaxFrame = 8<<20, 64<<20, 8<<20 })
	all := make([]kmsg.Record, count)
	for i := range all {
		all[i].Headers = []kmsg.Header{{Key: "id", Value: fmt.Append(nil, "n", i)}, {Key: "type", Value: []byte("paid")}}
	}
	header := batches.Plain()
	header.Attributes, header.FirstTimestamp, header.MaxTimestamp = 2, Recent, Recent
	c, req := r.Dial(t), requestFor(batches.Encode(header, count, s2.EncodeSnappy(nil, batches.Records(all...))))
	Expect(t, "the first answer", c.Produce(req)[0].Code, 0)

	arrived, goOn := make(chan struct{}), make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.DropControl()
		close(arrived)
		fake.Hold(r.Broker, goOn)
		return nil, nil, false
	})
	usedBefore, allocatedBefore := heap()
	id := c.Send(req)
	<-arrived
	used, allocated := heap()
	used, allocated, counted := used-usedBefore, allocated-allocatedBefore, r.Memory.Used()
	close(goOn)
	Expect(t, "the second answer", AnswersOf(c.Receive(req, id))[0].Code, 0)
	t.Logf("bytes for each repeat: %d are counted, %d used, and %d allocated", counted/count, used/count, allocated/count)
	Expect(t, "the budget counts what is used", used <= counted, true)
	Expect(t, "the garbage is little", allocated <= 2*counted, true)
}

// Records with ids count against the memory budget, however small their request is.
func TestRuledRecordsTakeMemory(t *testing.T) {
	t.Parallel()
	const count = 1000
	r := NewRuledRig(t, func(c *proxy.Config) {
		c.MemoryBudget = 3 * count * idfilter.RecordBytes / 2
		c.MaxFrame = int(c.MemoryBudget) // one request may take the larger of the two
	})
	c, many := r.Dial(t), strings.Repeat("a", count)
	release := make(chan struct{})
	held, req := r.HoldProduce(release), ProduceRequest(9, 1, Plain(0, many, Recent))
	id := c.Send(req)
	<-held
	Expect(t, "they are counted", r.Memory.Used() > count*idfilter.RecordBytes, true)
	close(release)
	Expect(t, "answer", AnswersOf(c.Receive(req, id))[0].Code, 0)
	Eventually(t, "the memory is given back", func() bool { return r.Memory.Used() == 0 })

	c.Send(ProduceRequest(9, 1, Plain(0, many, Recent), Plain(1, many, Recent)))
	c.MustBeClosed()
	r.Logged(t, "needs more memory than MEMORY_BUDGET_BYTES")
}

// Each batch under a rule has a goroutine and a copy. A request whose batches exceed the budget is still served.
func TestRuledBatchesTakeMemory(t *testing.T) {
	t.Parallel()
	const partitions = 60
	for budget, atLeast := range map[int64]int64{4 << 20: 8 << 10 * partitions, 256 << 10: 256 << 10} {
		r := NewRuledRig(t, func(c *proxy.Config) { c.MemoryBudget, c.MaxFrame = budget, int(budget) })
		if _, err := kadm.NewClient(audited.Client(t, r.Broker)).UpdatePartitions(t.Context(), partitions, Topic); err != nil {
			t.Fatal(err)
		}
		var all []Batch
		for partition := range int32(partitions) {
			all = append(all, Plain(partition, "a", Recent))
		}
		c, release := r.Dial(t), make(chan struct{})
		held, req := r.HoldProduce(release), ProduceRequest(9, 1, all...)
		id := c.Send(req)
		<-held
		Expect(t, "they are counted", r.Memory.Used() >= atLeast, true)
		close(release)
		for _, answer := range AnswersOf(c.Receive(req, id)) {
			Expect(t, "answer", answer.Code, 0)
		}
		Eventually(t, "the memory is given back", func() bool { return r.Memory.Used() == 0 })
	}
}

// A request has arrived, and waits for more memory for its ids. Meanwhile it still counts. Otherwise
// each connection could hold one more request than there is memory for.
func TestWaitingRequestKeepsItsMemory(t *testing.T) {
	t.Parallel()
	const count, size, free = 10_000, 800_000, 1 << 20
	r := NewRuledRig(t, func(c *proxy.Config) { c.FrameTimeout = time.Minute })
	others := r.Memory.Size() - free
	r.Memory.TryAcquire(others, nil)
	// Another frame has taken more than there is, and still arrives.
	another := new(int)
	Expect(t, "another frame", r.Memory.Acquire(t.Context(), 2*free, nil, another), nil)
	r.Memory.Release(2*free, nil)

	c, req := r.Dial(t), ProduceRequest(9, 1, Plain(0, strings.Repeat("a", count), Recent))
	c.Conn.SetDeadline(time.Now().Add(time.Minute))
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: 1, Records: BigBatch(-1, size)})
	id := c.Send(req)
	Eventually(t, "it waits", r.Memory.IsAwaited)
	Expect(t, "it is counted", r.Memory.Used() > others+size, true)
	r.Memory.Done(another)
	Expect(t, "answer", AnswersOf(c.Receive(req, id))[0].Code, 0)
	r.Memory.Release(others, nil)
	Eventually(t, "the memory is given back", func() bool { return r.Memory.Used() == 0 })
	Expect(t, "the next frame may take more than there is", r.Memory.Acquire(t.Context(), 2*r.Memory.Size(), nil, another), nil)
}
