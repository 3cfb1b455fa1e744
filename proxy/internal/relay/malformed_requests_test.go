package proxy

import (
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/test/batches"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/tap"
)

// If a client speaks another protocol, the log names it, and the connection is closed.
func TestForeignProtocols(t *testing.T) {
	t.Parallel()
	r := newRig(t)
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
			client := r.dial(t)
			if _, err := io.WriteString(client.conn, c.sent); err != nil {
				t.Fatal(err)
			}
			client.mustBeClosed()
			r.logged(t, c.logged)
		})
	}
}

// A frame may stay half-sent only for FRAME_TIMEOUT. A connection that is quiet between frames
// stays open.
func TestHalfSentFrame(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig()
		quiet := r.dial(t)
		client := r.dial(t)
		io.WriteString(client.conn, "\x00\x00\x01\x00\x00\x03")
		client.mustBeClosed()
		r.logged(t, "half-sent")
		quiet.ask(kmsg.NewPtrMetadataRequest())
	})
}

// A request with an unknown api key is forwarded unchanged, and so is its answer.
func TestUnknownKeyPasses(t *testing.T) {
	t.Parallel()
	broker := fake.Start(t)
	r := newRigBefore(t, broker, []string{newCutter(t, broker.ListenAddrs()[0]).addr})
	r.addr = r.Addr().String()
	c := r.dial(t)
	request := []byte{0x03, 0xe7, 0, 5, 0, 0, 0, 77, 0xff, 0xff, 1, 2, 3}
	if !writeFrame(c.conn, request) {
		t.Fatal("write")
	}
	answer, err := readFrame(c.conn)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "answer", answer, request[4:])
	c.next = 100
	c.ask(kmsg.NewPtrMetadataRequest())
}

// The client gets no address of a broker, only those of Oncegate's listeners.
func TestMetadataNamesOnlyListeners(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	m := r.dial(t).ask(kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
	for _, b := range m.Brokers {
		if got := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))); got != r.addr {
			t.Errorf("broker %d is advertised as %s, its listener is %s", b.NodeID, got, r.addr)
		}
	}
	if len(m.Brokers) != 1 {
		t.Errorf("%d brokers", len(m.Brokers))
	}
}

// Frames that are larger than the free memory wait for it. None is lost.
func TestMemoryBudgetIsBackpressure(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxFrame, c.MemoryBudget = 300<<10, 300<<10 })
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			c := r.dial(t)
			pid := c.producerID()
			req := produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 1})
			req.Topics[0].Partitions[0].Records = bigBatch(pid, 200<<10)
			if got := c.produce(req); got[0].code != 0 {
				t.Errorf("error %d", got[0].code)
			}
		})
	}
	clients.Wait()
	eventually(t, "the memory is given back", func() bool { return r.budget.TryAcquire(300<<10, nil) })
	r.budget.Release(300<<10, nil)
}

// bigBatch returns a batch with one record of about size bytes.
func bigBatch(pid int64, size int) []byte {
	return batches.Of(kmsg.RecordBatch{ProducerID: pid, FirstTimestamp: 1, MaxTimestamp: 1}, kmsg.Record{Value: make([]byte, size)})
}

// A client that disconnects while it waits for an answer leaves nothing behind.
func TestConnectionsLeaveNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for range 50 {
		c := r.dial(t)
		pid := c.producerID()
		c.send(produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 1}))
		c.conn.Close()
	}
	eventually(t, "all sessions have ended", func() bool { return r.Stats().Connections.Load() == 0 })
	eventually(t, "the memory is given back", func() bool { return r.budget.TryAcquire(4<<20, nil) })
	r.budget.Release(4<<20, nil)
}

// unknownKey is an api key that doesn't exist. The cutter answers it with the request itself,
// from the correlation id on.
const unknownKey = 999

// cutter forwards frames to a broker. For a number of Produce requests, it closes the
// connection instead of delivering the answer.
type cutter struct {
	addr string
	todo atomic.Int32
	done atomic.Int32
}

func newCutter(t *testing.T, target string) *cutter {
	c := &cutter{}
	c.addr = listenBefore(t, target, tap.EachRequest(c.serve))
	return c
}

func (c *cutter) nextAnswers(n int32) { c.todo.Store(n) }
func (c *cutter) count() int32        { return c.done.Load() }

func (c *cutter) serve(x *tap.Exchange) {
	if x.Key == unknownKey {
		x.Answer(x.Request[4:])
		return
	}
	answer := x.Forward()
	if answer != nil && x.Key == kmsg.Produce && c.todo.Add(-1) >= 0 {
		c.done.Add(1)
		x.Cut()
	}
	x.Answer(answer)
}

// A shutdown waits until all requests that have arrived are answered.
func TestShutdownDrains(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	release := make(chan struct{})
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.Hold(r.broker, release)
		return nil, nil, false
	})
	req := produceRequest(9, -1, testBatch{partition: 0, pid: pid, epoch: 0, first: 0, count: 1})
	id := c.send(req)
	eventually(t, "the batch is forwarded", func() bool { return r.Stats().Forwarded.Load() == 1 })
	ended := make(chan error)
	go func() { ended <- r.Shutdown(t.Context()) }()
	eventually(t, "Oncegate drains", func() bool {
		return r.common.Draining.Load()
	})
	close(release)
	expect(t, "answer", answersOf(c.receive(req, id)), []answerOf{{0, 0, 0}})
	c.mustBeClosed()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// FRAME_TIMEOUT applies to each frame. A client may send every frame in two parts, as often as
// it likes.
func TestSlowFramesAreTaken(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig(func(c *Config) { c.FrameTimeout = 200 * time.Millisecond })
		client := r.dial(t)
		req := kmsg.NewPtrMetadataRequest()
		half := func(part []byte) {
			t.Helper()
			if _, err := client.conn.Write(part); err != nil {
				t.Fatal(err)
			}
		}
		whole := func(correlationID int32) []byte {
			request := wire.AppendRequest(make([]byte, frame.LengthPrefix), correlationID, "test", req)
			frame.SetLength(request)
			return request
		}
		pause := r.cfg.FrameTimeout * 6 / 10
		for range 4 {
			client.next++
			request := whole(client.next)
			half(request[:7])
			time.Sleep(pause)
			half(request[7:])
			client.receive(req, client.next)
			time.Sleep(pause)
		}
		half(whole(0)[:7])
		started := time.Now()
		client.mustBeClosed()
		if took := time.Since(started); took < r.cfg.FrameTimeout*9/10 {
			t.Errorf("the half-sent frame was given up after only %v", took)
		}
		r.logged(t, "half-sent")
	})
}

// A consumer disconnects in the middle of a large answer. That must not be logged as an error.
func TestConsumerHangsUp(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	consumer := r.dial(t)
	consumer.send(r.answerFetches(20 << 20)) // more than the kernel holds
	if _, err := io.ReadFull(consumer.conn, make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	consumer.conn.Close()
	r.logged(t, "only a part of a large answer")
	eventually(t, "it has left", func() bool { return r.Stats().Connections.Load() == 0 })
	if found := r.logs.FilterLevelExact(zap.ErrorLevel).All(); len(found) > 0 {
		t.Errorf("an error was logged: %v", found[0])
	}
}
