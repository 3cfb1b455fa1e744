package relay_test

import (
	"encoding/binary"
	"io"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// A Produce request costs no allocation on its way through the proxy, whether its batches are
// new or duplicates. The client and the broker run in this process, and allocate nothing
// either.
func TestAllocatesNothing_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t) // with the race detector, sync.Pool drops memory at random
	const pipelined = 5
	for _, c := range []struct {
		name       string
		partitions int32
		size       int // of a batch, in bytes; 0 for one small record
		duplicates bool
		plain      bool // without a producer id
		observe    bool // another topic has a rule for its keys
		journal    bool
	}{
		{name: "stamped", partitions: 1, plain: true},
		{name: "stamped, with a journal", partitions: 1, plain: true, journal: true},
		{name: "stamped, with a journal, large", partitions: 1, size: 100 << 10, plain: true, journal: true},
		{name: "new", partitions: 1},
		{name: "new, keys of another topic", partitions: 1, observe: true},
		{name: "new, large", partitions: 1, size: 100 << 10},
		{name: "new, larger than what is read ahead", partitions: 1, size: 300 << 10},
		{name: "new, many partitions", partitions: 16},
		{name: "duplicate", partitions: 1, duplicates: true},
		{name: "duplicates, many partitions", partitions: 16, duplicates: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			broker, err := null.Start("127.0.0.1:0", int(c.partitions))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(broker.Close)
			r := NewRigBefore(t, nil, []string{broker.Addr()}, func(cfg *proxy.Config) {
				if cfg.MemoryBudget = 64 << 20; c.observe {
					ByContent(cfg)
					cfg.IDs.Rules[0].Observe = true
				}
				if c.journal {
					j, err := journal.Open(journal.Config{Dir: t.TempDir(), Size: cfg.MemoryBudget, Log: zap.NewNop()})
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { j.Close() })
					cfg.Journal = j
				}
			})
			client := r.Dial(t)
			client.Conn.SetDeadline(time.Now().Add(time.Minute))
			p := newPipeline(client, c.partitions, c.size, c.plain)
			const warm, counted = 200, 400
			p.exchange(warm, pipelined, true)
			Expect(t, "duplicates while warming up", r.Stats().Duplicates.Load(), 0)

			// Allocations are counted exactly, not as an average. The garbage collector is
			// off, so that it doesn't empty the pools.
			defer debug.SetGCPercent(debug.SetGCPercent(-1))
			if c.plain {
				// Answered requests take most memory if each request came alone, as it may on
				// a busy machine.
				p.exchange(warm, 1, true)
			}
			p.exchange(warm, pipelined, !c.duplicates)
			// A busy machine causes a few, and sometimes many. Those for each batch show in every round.
			batches, rounds := counted*pipelined*uint64(c.partitions), uint64(0)
			for {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				p.exchange(counted, pipelined, !c.duplicates)
				runtime.ReadMemStats(&after)
				n := after.Mallocs - before.Mallocs
				if rounds++; n <= batches/40 {
					break
				}
				if rounds == 3 {
					t.Fatalf("%d allocations, %d bytes, for %d batches", n, after.TotalAlloc-before.TotalAlloc, batches)
				}
			}
			want := uint64(0)
			if c.duplicates {
				want = (warm + rounds*counted) * pipelined * uint64(c.partitions)
			}
			Expect(t, "duplicates", r.Stats().Duplicates.Load(), want)
		})
	}
}

// pipeline sends one Produce request again and again, several at a time, with new sequences or
// the old ones. It checks the answers.
type pipeline struct {
	*Client
	frame       []byte
	sequenceAt  []int // position of each batch's sequence in frame
	next        uint32
	correlation uint32
	response    []byte
}

func newPipeline(c *Client, partitions int32, size int, plain bool) *pipeline {
	pid, epoch, first := c.ProducerID(), int16(0), int32(0)
	if plain {
		pid, epoch, first = -1, -1, -1
	}
	var batches []Batch
	for i := range partitions {
		batches = append(batches, Batch{Partition: i, PID: pid, Epoch: epoch, First: first, Count: 1})
	}
	req := ProduceRequest(9, -1, batches...)
	req.Topics[0].Topic = null.Topic
	if size > 0 {
		req.Topics[0].Partitions[0].Records = BigBatch(pid, size)
	}
	p := &pipeline{Client: c, frame: wire.AppendRequest(make([]byte, frame.LengthPrefix), 0, "test", req), response: make([]byte, 4<<10)}
	frame.SetLength(p.frame)
	var view wire.Produce
	if err := view.Peek(p.frame[frame.LengthPrefix:]); err != nil {
		c.T.Fatal(err)
	}
	for i := range view.Partitions {
		if plain {
			break // it has no sequences
		}
		p.sequenceAt = append(p.sequenceAt, frame.LengthPrefix+view.Partitions[i].Start+53)
	}
	return p
}

// exchange sends n rounds of pipelined requests. If fresh is set, each round has the
// producer's next batches; otherwise it repeats the last ones.
func (p *pipeline) exchange(n, pipelined int, fresh bool) {
	for range n {
		if !fresh {
			p.next -= uint32(pipelined)
		}
		first := p.correlation + 1
		for range pipelined {
			p.correlation++
			binary.BigEndian.PutUint32(p.frame[8:], p.correlation)
			for _, at := range p.sequenceAt {
				binary.BigEndian.PutUint32(p.frame[at:], p.next)
			}
			p.next++
			if _, err := p.Conn.Write(p.frame); err != nil {
				p.T.Fatal(err)
			}
		}
		for i := range pipelined {
			if _, err := io.ReadFull(p.Conn, p.response[:4]); err != nil {
				p.T.Fatal(err)
			}
			body := p.response[:binary.BigEndian.Uint32(p.response)]
			if _, err := io.ReadFull(p.Conn, body); err != nil {
				p.T.Fatal(err)
			}
			if got := binary.BigEndian.Uint32(body); got != first+uint32(i) {
				p.T.Fatalf("got the answer to request %d, want that to %d", got, first+uint32(i))
			}
		}
	}
}
