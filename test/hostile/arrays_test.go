package hostile

import (
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Some clients send small requests as fast as they can, and read no answers. Oncegate must
// stop reading from them after a while, since what it notes about a request takes many times
// the request's size.
func TestAnswersAreNotRead(t *testing.T) {
	mustFit(t, 64<<10, func() int { return readNothing(t) })
}

func readNothing(t *testing.T) (grown int) {
	g := startGate(t)
	before := usageOf(t, g)
	most := peak(t, g)
	one := wire.AppendRequest(make([]byte, 4), 1, "", kmsg.NewPtrApiVersionsRequest())
	binary.BigEndian.PutUint32(one, uint32(len(one)-4))
	var many []byte
	for range 4096 {
		many = append(many, one...)
	}
	var clients sync.WaitGroup
	for range 20 {
		conn := dial(t, g)
		clients.Go(func() {
			for end := time.Now().Add(2 * time.Second); time.Now().Before(end); {
				conn.SetWriteDeadline(end)
				if _, err := conn.Write(many); err != nil {
					return
				}
			}
		})
	}
	clients.Wait()
	return most() - before.rss
}

// The arrays in a request may be as long as its size allows. Its memory must not exceed a
// fixed multiple of its size, and its time must be in proportion to its size.
func TestLongArrays(t *testing.T) {
	const budget, limit = 64, 128 // MiB
	for name, c := range map[string]struct {
		frame    []byte
		answered bool // or the connection is closed
	}{
		"20,000 partitions with a batch each": {manyPartitions(1, 20_000), true},
		"60,000 partitions with a batch each": {manyPartitions(1, 60_000), false},
		"20,000 topics with a batch each":     {manyPartitions(20_000, 1), true},
		"60,000 topics with a batch each":     {manyPartitions(60_000, 1), false},
		"Produce v0, a million empty topics":  {oldProduce(1<<20, 0), false},
		"Produce v0, a million partitions":    {oldProduce(1, 1<<20), false},
	} {
		t.Run(name, func(t *testing.T) {
			mustFit(t, limit<<10, func() int {
				g := startGate(t, "MAX_FRAME_BYTES=16MiB", fmt.Sprintf("MEMORY_BUDGET_BYTES=%dMiB", budget))
				before := usageOf(t, g)
				most := peak(t, g)
				conn := dial(t, g)
				conn.SetDeadline(time.Now().Add(wait.Limit))
				if _, err := conn.Write(c.frame); err != nil {
					t.Error(err)
				}
				_, err := conn.Read(make([]byte, 1))
				if ne, ok := err.(net.Error); ok && ne.Timeout() || (err == nil) != c.answered {
					t.Fatalf("want an answer: %v; reading returned %v", c.answered, err)
				}
				if seconds := g.Metric(t, "process_cpu_seconds_total"); seconds > 10 {
					t.Errorf("the request took %d s of processor time", seconds)
				}
				return most() - before.rss
			})
		})
	}
}

// manyPartitions returns a Produce request with a valid batch for each of many partitions.
// Each batch has its own producer id.
func manyPartitions(topics, partitions int) []byte {
	req := raw.Request(&raw.Batch{Topic: null.Topic, Values: [][]byte{nil}})
	req.Topics = nil
	for n := range topics {
		topic := kmsg.NewProduceRequestTopic()
		topic.Topic = null.Topic
		if n > 0 {
			topic.Topic = fmt.Sprint("unknown", n)
		}
		for i := range partitions {
			part := kmsg.NewProduceRequestTopicPartition()
			part.Partition = int32(i)
			part.Records = (&raw.Batch{PID: int64(n*partitions + i), Values: [][]byte{nil}}).Encode()
			topic.Partitions = append(topic.Partitions, part)
		}
		req.Topics = append(req.Topics, topic)
	}
	frame := wire.AppendRequest(make([]byte, 4), 7, "client", req)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

// oldProduce returns a Produce request of version 0 with many empty topics or partitions.
func oldProduce(topics, partitions int) []byte {
	b := []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 1, 0, 0, 0, 100}
	b = binary.BigEndian.AppendUint32(b, uint32(topics))
	for range topics {
		b = binary.BigEndian.AppendUint32(append(b, 0, 0), uint32(partitions))
		for i := range partitions {
			b = binary.BigEndian.AppendUint32(b, uint32(i))
			b = binary.BigEndian.AppendUint32(b, 0)
		}
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}
