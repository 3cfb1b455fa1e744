package relay_test

import (
	"io"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// If a client speaks another protocol, the log names it, and the connection is closed.
func TestForeignProtocols(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	for name, c := range map[string]struct{ sent, logged string }{
		"TLS":       {"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", "TLS ClientHello"},
		"HTTP":      {"GET / HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP request"},
		"oversized": {"\x7f\xff\xff\xff\x00\x00\x00\x09", "larger than MAX_FRAME_BYTES=1048576"},
		"tiny":      {"\x00\x00\x00\x02\x00\x00", "too short"},
		"negative":  {"\xff\xff\xff\xff\x00\x00", "too short"},
		"header":    {"\x00\x00\x00\x0a\x00\x03\x00\x09\x00\x00\x00\x01\x7f\xff", "header can't be read"},
		"produce":   {"\x00\x00\x00\x10\x00\x00\x00\x09\x00\x00\x00\x01\xff\xff\x00\x00\xff\xff\x00\x00", "Produce v9 request can't be read"},
	} {
		t.Run(name, func(t *testing.T) {
			client := r.Dial(t)
			if _, err := io.WriteString(client.Conn, c.sent); err != nil {
				t.Fatal(err)
			}
			client.MustBeClosed()
			r.Logged(t, c.logged)
		})
	}
}

// A frame may stay half-sent only for FRAME_TIMEOUT. A connection that is quiet between frames
// stays open.
func TestHalfSentFrame(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig()
		quiet := r.Dial(t)
		client := r.Dial(t)
		io.WriteString(client.Conn, "\x00\x00\x01\x00\x00\x03")
		client.MustBeClosed()
		r.Logged(t, "half-sent")
		quiet.Ask(kmsg.NewPtrMetadataRequest())
	})
}

// A request with an unknown api key is forwarded unchanged, and so is its answer.
func TestUnknownKeyPasses(t *testing.T) {
	t.Parallel()
	broker := fake.Start(t)
	r := NewRigBefore(t, broker, []string{NewCutter(t, broker.ListenAddrs()[0]).Addr})
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t)
	request := []byte{0x03, 0xe7, 0, 5, 0, 0, 0, 77, 0xff, 0xff, 1, 2, 3}
	if !WriteFrame(c.Conn, request) {
		t.Fatal("write")
	}
	response, err := ReadFrame(c.Conn)
	if err != nil {
		t.Fatal(err)
	}
	Expect(t, "answer", response, request[4:])
	c.Next = 100
	c.Ask(kmsg.NewPtrMetadataRequest())
}

// The client gets no address of a broker, only those of Oncegate's listeners.
func TestMetadataNamesOnlyListeners(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	m := r.Dial(t).Ask(kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
	for _, b := range m.Brokers {
		if got := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))); got != r.BrokerAddr {
			t.Errorf("broker %d is advertised as %s, its listener is %s", b.NodeID, got, r.BrokerAddr)
		}
	}
	if len(m.Brokers) != 1 {
		t.Errorf("%d brokers", len(m.Brokers))
	}
}

// Frames that are larger than the free memory wait for it. None is lost.
func TestMemoryBudgetIsBackpressure(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.MaxFrame, c.MemoryBudget = 300<<10, 300<<10 })
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			c := r.Dial(t)
			pid := c.ProducerID()
			req := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 1})
			req.Topics[0].Partitions[0].Records = BigBatch(pid, 200<<10)
			if got := c.Produce(req); got[0].Code != 0 {
				t.Errorf("error %d", got[0].Code)
			}
		})
	}
	clients.Wait()
	Eventually(t, "the memory is given back", func() bool { return r.Memory.TryAcquire(300<<10, nil) })
	r.Memory.Release(300<<10, nil)
}

// A client that disconnects while it waits for an answer leaves nothing behind.
func TestConnectionsLeaveNothing(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	for range 50 {
		c := r.Dial(t)
		pid := c.ProducerID()
		c.Send(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 1}))
		c.Conn.Close()
	}
	Eventually(t, "all sessions have ended", func() bool { return r.Stats().Connections.Load() == 0 })
	Eventually(t, "the memory is given back", func() bool { return r.Memory.TryAcquire(4<<20, nil) })
	r.Memory.Release(4<<20, nil)
}

// A shutdown waits until all requests that have arrived are answered.
func TestShutdownDrains(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	release := make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.Hold(r.Broker, release)
		return nil, nil, false
	})
	req := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Epoch: 0, First: 0, Count: 1})
	id := c.Send(req)
	Eventually(t, "the batch is forwarded", func() bool { return r.Stats().Forwarded.Load() == 1 })
	ended := make(chan error)
	go func() { ended <- r.Shutdown(t.Context()) }()
	Eventually(t, "Oncegate drains", func() bool {
		return r.Common.Draining.Load()
	})
	close(release)
	Expect(t, "answer", AnswersOf(c.Receive(req, id)), []Answer{{0, 0, 0}})
	c.MustBeClosed()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// FRAME_TIMEOUT applies to each frame. A client may send every frame in two parts, as often as
// it likes.
func TestSlowFramesAreTaken(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) { c.FrameTimeout = 200 * time.Millisecond })
		client := r.Dial(t)
		req := kmsg.NewPtrMetadataRequest()
		half := func(part []byte) {
			t.Helper()
			if _, err := client.Conn.Write(part); err != nil {
				t.Fatal(err)
			}
		}
		whole := func(correlationID int32) []byte {
			request := wire.AppendRequest(make([]byte, frame.LengthPrefix), correlationID, "test", req)
			frame.SetLength(request)
			return request
		}
		pause := r.Config.FrameTimeout * 6 / 10
		for range 4 {
			client.Next++
			request := whole(client.Next)
			half(request[:7])
			time.Sleep(pause)
			half(request[7:])
			client.Receive(req, client.Next)
			time.Sleep(pause)
		}
		half(whole(0)[:7])
		started := time.Now()
		client.MustBeClosed()
		if took := time.Since(started); took < r.Config.FrameTimeout*9/10 {
			t.Errorf("the half-sent frame was given up after only %v", took)
		}
		r.Logged(t, "half-sent")
	})
}

// A consumer disconnects in the middle of a large answer. That must not be logged as an error.
func TestConsumerHangsUp(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	consumer := r.Dial(t)
	consumer.Send(r.AnswerFetches(20 << 20)) // more than the kernel holds
	if _, err := io.ReadFull(consumer.Conn, make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	consumer.Conn.Close()
	r.Logged(t, "only a part of a large answer")
	Eventually(t, "it has left", func() bool { return r.Stats().Connections.Load() == 0 })
	if found := r.Logs.FilterLevelExact(zap.ErrorLevel).All(); len(found) > 0 {
		t.Errorf("an error was logged: %v", found[0])
	}
}
