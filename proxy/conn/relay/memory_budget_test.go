package relay_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// Many large frames arrive in pieces at the same time. Together they are far larger than the
// memory, and each holds a part of it. All of them must arrive.
func TestHalfSentFramesDoNotBlockEachOther(t *testing.T) {
	t.Parallel()
	const clients, size = 12, 900 << 10
	r := NewRig(t, func(c *proxy.Config) { c.MaxFrame, c.MemoryBudget, c.FrameTimeout = 1<<20, 1<<20, time.Minute })
	var sending sync.WaitGroup
	for range clients {
		c := r.Dial(t)
		pid := c.ProducerID()
		req := ProduceRequest(9, -1, Batch{PID: pid, Count: 1})
		req.Topics[0].Partitions[0].Records = BigBatch(pid, size)
		request := wire.AppendRequest(make([]byte, frame.LengthPrefix), 77, "test", req)
		frame.SetLength(request)
		sending.Go(func() {
			for len(request) > 0 {
				n := min(len(request), 100<<10)
				if _, err := c.Conn.Write(request[:n]); err != nil {
					t.Error(err)
					return
				}
				request = request[n:]
				time.Sleep(5 * time.Millisecond)
			}
			Expect(t, "answer", AnswersOf(c.Receive(req, 77))[0].Code, 0)
		})
	}
	sending.Wait()
	Eventually(t, "the memory is given back", func() bool { return r.Memory.Used() == 0 })
}

// A frame with acks=0 has taken more memory than there is, and its broker stops reading. That write
// has no time limit. Frames for other brokers must not wait for it.
func TestFrameForAHangingBrokerDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	const size = 16 << 20 // more than the sockets hold
	broker := fake.Start(t, kfake.SeedTopics(1, Topic))
	hangs, goOn := make(chan struct{}), make(chan struct{})
	defer close(goOn)
	addr := ListenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
		go io.Copy(client, server)
		for length := make([]byte, frame.LengthPrefix); ; {
			if _, err := io.ReadFull(client, length); err != nil {
				return
			}
			n := int64(binary.BigEndian.Uint32(length))
			if n > size {
				close(hangs)
				<-goOn
				return
			}
			server.Write(length)
			io.CopyN(server, client, n)
		}
	})
	r := NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.MaxFrame, c.MemoryBudget, c.FrameTimeout = 2*size, 2*size, time.Minute })
	r.BrokerAddr = r.Addr().String()
	const others = size * 3 / 2
	r.Memory.TryAcquire(others, nil)
	c, req := r.Dial(t), ProduceRequest(9, 0, Plain(0, "a", 1))
	req.Topics[0].Partitions[0].Records = BigBatch(-1, size)
	c.Send(req)
	<-hangs
	r.Memory.Release(others, nil)

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	Expect(t, "the rest of another frame", r.Memory.Acquire(ctx, others, nil, new(int)), nil)
}
