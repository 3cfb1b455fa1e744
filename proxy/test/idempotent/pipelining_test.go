package proxy

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
)

// Producers have several requests in flight. Answers get lost, the broker refuses batches, and
// clients disconnect. Each batch must be stored once and in its place, and all memory must be
// given back.
func TestPipelinesAreStoredInOrder(t *testing.T) {
	t.Parallel()
	faults := newDice(1)
	r, l := newLyingRig(t, func([]byte, []byte) ([]byte, bool) {
		if faults.roll(15) == 0 {
			return []byte{}, true
		}
		return nil, false
	})
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		return refusal(req, faults.one(6, 7, 19)), nil, faults.roll(6) == 0
	})
	l.tellProduce(l.f)
	p := inFlight{dice: newDice(2), rig: r}
	for range 15 {
		p.c, p.starts = r.dial(t), p.ends
		pid := p.c.producerID()
		for range 6 {
			p.store(p.next(pid))
		}
		p.c.conn.Close()
	}
	for partition, end := range p.ends {
		expect(t, "log end", r.broker.PartitionInfo(testTopic, int32(partition)).HighWatermark, int64(end))
	}
	eventually(t, "the memory is given back", func() bool { return r.budget.Used() == 0 })
}

// inFlight is a producer with a producer id.
type inFlight struct {
	*dice
	*rig
	c            *testClient
	starts, ends [testPartitions]int32 // offsets of its first batches, and of its next ones
	stored       map[testBatch]bool    // batches that got a success
}

// next returns the batches of a few requests.
func (p *inFlight) next(pid int64) (requests [][]testBatch) {
	for range 1 + p.roll(5) {
		var batches []testBatch
		for i := range int32(testPartitions) {
			if i == 0 || p.roll(2) == 0 {
				b := testBatch{partition: i, pid: pid, first: p.ends[i] - p.starts[i], count: int32(1 + p.roll(2))}
				batches = append(batches, b)
				p.ends[i] += b.count
			}
		}
		requests = append(requests, batches)
	}
	return requests
}

// store sends all requests at once. Then it sends those batches again that got no success, one
// after the other.
func (p *inFlight) store(requests [][]testBatch) {
	p.stored = make(map[testBatch]bool)
	p.send(requests...)
	for _, b := range slices.Concat(requests...) {
		for try := 0; !p.stored[b]; try++ {
			if try == 50 {
				p.c.t.Fatalf("%+v is never stored", b)
			}
			p.send([]testBatch{b})
		}
	}
}

// send sends requests. The first one must hold only batches that are next in their partitions.
// send reads the answers until the connection ends, and then opens another one.
func (p *inFlight) send(requests ...[]testBatch) {
	t, first := p.c.t, p.c.next+1
	for _, batches := range requests {
		p.c.sendQuietly(produceRequest(9, -1, batches...))
	}
	if p.roll(10) == 0 {
		p.c.conn.Close()
	}
	for i, batches := range requests {
		answer, err := readFrame(p.c.conn)
		if err != nil {
			p.c.conn.Close()
			p.c = p.dial(t)
			return
		}
		got, err := decodeProduce(answer, first+int32(i))
		if err != nil || len(got) != len(batches) {
			t.Fatalf("%+v is answered %+v, %v", batches, got, err)
		}
		for j, b := range batches {
			switch got[j].code {
			case wire.None:
				p.stored[b] = true
				expect(t, "answer", got[j], answerOf{b.partition, wire.None, int64(p.starts[b.partition] + b.first)})
			case dedup.CodeOutOfOrderSequence:
				if i == 0 {
					t.Fatalf("%+v is out of order", b)
				}
			}
		}
	}
}
