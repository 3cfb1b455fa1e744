package proxy

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy/internal/produce/keying"
	"github.com/oncegate/oncegate/test/batches"
	"github.com/oncegate/oncegate/test/fake"
)

// The memory budget counts requests as they came. So their records must not stay decompressed
// while they wait for Kafka.
func TestKeyedBatchesWaitCompressed(t *testing.T) {
	const producers = 40 // each sends 0.9 MB
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	r := newRig(t, byHeader, func(c *Config) { c.GiveUp = time.Minute })
	r.insist(t, withIDs(0, "first"))
	goOn := make(chan struct{})
	defer close(goOn)
	arrived := make(chan struct{}, 10*producers)
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		arrived <- struct{}{}
		fake.Hold(r.broker, goOn)
		return nil, nil, false
	})
	value := []byte(strings.Repeat(`{"status":"paid"},`, 50_000))
	before := heap()
	for i := range producers {
		record := kmsg.Record{Value: value, Headers: []kmsg.Header{{Key: "id", Value: fmt.Append(nil, i)}}}
		b := batches.Encode(kmsg.RecordBatch{Attributes: 2, ProducerID: -1}, 1, s2.EncodeSnappy(nil, batches.Records(record)))
		req := produceRequest(9, 1, plain(0, "a", recent))
		req.Topics[0].Partitions[0].Records = b
		r.dial(t).send(req)
		<-arrived
	}
	grown := heap() - before
	t.Logf("memory grew by %d MiB", grown>>20)
	if grown > int64(producers*len(value)/2) {
		t.Error("the records are kept decompressed")
	}
}

// Records with keys count against the memory budget, however small their request is.
func TestKeyedRecordsTakeMemory(t *testing.T) {
	t.Parallel()
	const count = 1000
	r := newKeyedRig(t, func(c *Config) { c.MemoryBudget = 3 * count * keying.RecordBytes / 2 })
	c, many := r.dial(t), strings.Repeat("a", count)
	release := make(chan struct{})
	held, req := r.holdProduce(release), produceRequest(9, 1, plain(0, many, recent))
	id := c.send(req)
	<-held
	expect(t, "they are counted", r.budget.Used() > count*keying.RecordBytes, true)
	close(release)
	expect(t, "answer", answersOf(c.receive(req, id))[0].code, 0)
	eventually(t, "the memory is given back", func() bool { return r.budget.Used() == 0 })

	c.send(produceRequest(9, 1, plain(0, many, recent), plain(1, many, recent)))
	c.mustBeClosed()
	r.logged(t, "needs more memory than MEMORY_BUDGET_BYTES")
}

// A request has arrived, and waits for more memory for its keys. Meanwhile it still counts. Otherwise
// each connection could hold one more request than there is memory for.
func TestWaitingRequestKeepsItsMemory(t *testing.T) {
	t.Parallel()
	const count, size, free = 10_000, 800_000, 1 << 20
	r := newKeyedRig(t, func(c *Config) { c.FrameTimeout = time.Minute })
	others := r.budget.Size() - free
	r.budget.TryAcquire(others, nil)
	// Another frame has taken more than there is, and still arrives.
	another := new(int)
	expect(t, "another frame", r.budget.Acquire(t.Context(), 2*free, nil, another), nil)
	r.budget.Release(2*free, nil)

	c, req := r.dial(t), produceRequest(9, 1, plain(0, strings.Repeat("a", count), recent))
	c.conn.SetDeadline(time.Now().Add(time.Minute))
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: 1, Records: bigBatch(-1, size)})
	id := c.send(req)
	eventually(t, "it waits", r.budget.IsAwaited)
	expect(t, "it is counted", r.budget.Used() > others+size, true)
	r.budget.Done(another)
	expect(t, "answer", answersOf(c.receive(req, id))[0].code, 0)
	r.budget.Release(others, nil)
	eventually(t, "the memory is given back", func() bool { return r.budget.Used() == 0 })
	expect(t, "the next frame may take more than there is", r.budget.Acquire(t.Context(), 2*r.budget.Size(), nil, another), nil)
}
