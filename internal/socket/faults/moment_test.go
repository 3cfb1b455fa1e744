package faults

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/wait"
)

// While Watch holds a request at Asked, it hasn't reached the broker. While Watch
// holds it at Answered, the client hasn't got the answer.
func TestMoments(t *testing.T) {
	for _, c := range []struct {
		at      Moment
		reached int
		sees    string
	}{
		{Asked, 0, "silence"},
		{Answered, 1, "silence"},
		{Returned, 1, "answer 1"},
	} {
		t.Run(c.at.String(), func(t *testing.T) {
			b := startBroker(t)
			held, release := make(chan Passage), make(chan struct{})
			p, err := Listen("127.0.0.1:0", b.listener.Addr().String(), &Plan{Watch: func(at Passage) {
				if at.Moment == c.at {
					held <- at
					<-release
				}
			}})
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			client := dial(t, p)
			client.send(produce(9, -1))
			if at := <-held; at.ClientID != "a client" {
				t.Errorf("the client is %q", at.ClientID)
			}
			if got := client.outcome(c.sees); got != c.sees {
				t.Errorf("the client sees %q while the request is held, not %q", got, c.sees)
			}
			if b.mu.Lock(); len(b.got) != c.reached {
				t.Errorf("%d requests have reached the broker, not %d", len(b.got), c.reached)
			}
			b.mu.Unlock()
			close(release)
			if got := b.await(1); got != 1 {
				t.Errorf("%d requests reached the broker after all", got)
			}
			if c.sees == "silence" {
				if got := client.outcome("answer 1"); got != "answer 1" {
					t.Errorf("the client sees %q after all", got)
				}
			}
		})
	}
}

// Each break looks different to a client that waits for an answer. After HalfOpen,
// the client's next request doesn't arrive either.
func TestBreaks(t *testing.T) {
	for how, want := range map[Break]string{Cut: "closed", Reset: "reset", HalfOpen: "silence"} {
		t.Run(fmt.Sprint(how), func(t *testing.T) {
			b := startBroker(t)
			strike := make(chan func(), 1)
			p, err := Listen("127.0.0.1:0", b.listener.Addr().String(), &Plan{Watch: func(at Passage) {
				if at.Moment == Answered {
					(<-strike)()
				}
			}})
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			var broken atomic.Bool
			strike <- func() { p.Break(how); broken.Store(true) }
			client := dial(t, p)
			client.send(produce(9, -1))
			wait.Until(t, "the connection is broken", broken.Load)
			if got := client.outcome(want); got != want {
				t.Errorf("the client sees %q, not %q", got, want)
			}
			if how == HalfOpen {
				client.send(produce(9, -1))
				client.outcome("silence")
				if got := b.await(1); got != 1 {
					t.Errorf("%d requests passed", got)
				}
			}
		})
	}
}

// Frames wait while a proxy is paused, and take their time while it lags.
func TestPace(t *testing.T) {
	b := startBroker(t)
	p, err := Listen("127.0.0.1:0", b.listener.Addr().String(), &Plan{})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	client := dial(t, p)
	p.Pause()
	client.send(produce(9, -1))
	if got := client.outcome("silence"); got != "silence" {
		t.Errorf("%q came through a pause", got)
	}
	p.Resume()
	if got := client.outcome("answer 1"); got != "answer 1" {
		t.Errorf("%q after a pause", got)
	}
	const lag = 40 * time.Millisecond
	p.SetLag(lag)
	began := time.Now()
	client.send(produce(9, -1))
	if got := client.outcome("answer 2"); got != "answer 2" {
		t.Errorf("%q with a lag", got)
	}
	if took := time.Since(began); took < 2*lag {
		t.Errorf("there and back took %v", took)
	}
	p.SetLag(time.Minute)
	client.send(produce(9, -1))
	if got := client.outcome("silence"); got != "silence" {
		t.Errorf("%q through a long lag", got)
	}
	p.SetLag(0)
	if got := client.outcome("answer 3"); got != "answer 3" {
		t.Errorf("%q after a long lag", got)
	}
}

// The client gives up while the proxy is behind with its answers. The proxy's kernel has
// acknowledged them, so the plan has to hear of each.
func TestReceivedAfterTheClientHasGone(t *testing.T) {
	b := startBroker(t)
	var received atomic.Int32
	behind := make(chan struct{})
	p, err := Listen("127.0.0.1:0", b.listener.Addr().String(), &Plan{Received: func(_, _ []byte) {
		received.Add(1)
		<-behind
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	client := dial(t, p)
	for range 3 {
		client.send(produce(9, -1))
	}
	client.send(produce(9, 0))
	b.await(4) // the three answers are written
	client.conn.Close()
	time.Sleep(50 * time.Millisecond)
	close(behind)
	wait.Until(t, "all three answers are counted", func() bool { return received.Load() == 3 })
}

// The target is slow to read, so the end of the stream waits behind a large request. If the proxy
// refused an answer before that end has left, the target would see a reset.
func TestCutAfterEndsInOrder(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells what has not been sent yet")
	}
	target, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	plan := new(Plan)
	plan.Next(CutAfter)
	p, err := Listen("127.0.0.1:0", target.Addr().String(), plan)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	large := produce(9, -1).(*kmsg.ProduceRequest)
	large.Topics = []kmsg.ProduceRequestTopic{{Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 300<<10)}}}}
	dial(t, p).send(large)
	conn, err := target.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	time.Sleep(50 * time.Millisecond)
	conn.Write([]byte{0}) // the beginning of an answer
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	if n, err := io.Copy(io.Discard, conn); err != nil || n < 300<<10 {
		t.Errorf("the target has read %d bytes, and then: %v", n, err)
	}
}
