package idempotent_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/dice"
)

// Producers have several requests in flight. Answers get lost, the broker refuses batches, and
// clients disconnect. Each batch must be stored once and in its place, and all memory must be
// given back.
func TestPipelinesAreStoredInOrder(t *testing.T) {
	t.Parallel()
	faults := dice.Fixed(1)
	r, l := NewLyingRig(t, func([]byte, []byte) ([]byte, bool) {
		if faults.Roll(15) == 0 {
			return []byte{}, true
		}
		return nil, false
	})
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		return Refusal(req, faults.One(6, 7, 19)), nil, faults.Roll(6) == 0
	})
	l.TellProduce(l.F)
	p := inFlight{Dice: dice.Fixed(2), Rig: r}
	for range 15 {
		p.c, p.starts = r.Dial(t), p.ends
		pid := p.c.ProducerID()
		for range 6 {
			p.store(p.next(pid))
		}
		p.c.Conn.Close()
	}
	for partition, end := range p.ends {
		Expect(t, "log end", r.Broker.PartitionInfo(Topic, int32(partition)).HighWatermark, int64(end))
	}
	Eventually(t, "the memory is given back", func() bool { return r.Memory.Used() == 0 })
}

// inFlight is a producer with a producer id.
type inFlight struct {
	*dice.Dice
	*Rig
	c            *Client
	starts, ends [Partitions]int32 // offsets of its first batches, and of its next ones
	stored       map[Batch]bool    // batches that got a success
}

// next returns the batches of a few requests.
func (p *inFlight) next(pid int64) (requests [][]Batch) {
	for range 1 + p.Roll(5) {
		var batches []Batch
		for i := range int32(Partitions) {
			if i == 0 || p.Roll(2) == 0 {
				b := Batch{Partition: i, PID: pid, First: p.ends[i] - p.starts[i], Count: int32(1 + p.Roll(2))}
				batches = append(batches, b)
				p.ends[i] += b.Count
			}
		}
		requests = append(requests, batches)
	}
	return requests
}

// store sends all requests at once. Then it sends those batches again that got no success, one
// after the other.
func (p *inFlight) store(requests [][]Batch) {
	p.stored = make(map[Batch]bool)
	p.send(requests...)
	for _, b := range slices.Concat(requests...) {
		for try := 0; !p.stored[b]; try++ {
			if try == 50 {
				p.c.T.Fatalf("%+v is never stored", b)
			}
			p.send([]Batch{b})
		}
	}
}

// send sends requests. The first one must hold only batches that are next in their partitions.
// send reads the answers until the connection ends, and then opens another one.
func (p *inFlight) send(requests ...[]Batch) {
	t, first := p.c.T, p.c.Next+1
	for _, batches := range requests {
		p.c.SendQuietly(ProduceRequest(9, -1, batches...))
	}
	if p.Roll(10) == 0 {
		p.c.Conn.Close()
	}
	for i, batches := range requests {
		answer, err := ReadFrame(p.c.Conn)
		if err != nil {
			p.c.Conn.Close()
			p.c = p.Dial(t)
			return
		}
		got, err := DecodeProduce(answer, first+int32(i))
		if err != nil || len(got) != len(batches) {
			t.Fatalf("%+v is answered %+v, %v", batches, got, err)
		}
		for j, b := range batches {
			switch got[j].Code {
			case wire.None:
				p.stored[b] = true
				Expect(t, "answer", got[j], Answer{b.Partition, wire.None, int64(p.starts[b.Partition] + b.First)})
			case dedup.CodeOutOfOrderSequence:
				if i == 0 {
					t.Fatalf("%+v is out of order", b)
				}
			}
		}
	}
}
