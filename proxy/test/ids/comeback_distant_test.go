package ids_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/upstream"
)

// These tests are about a client that gives each connection little time, while Kafka is far; see comeback_test.go.

const trip = 200 * time.Millisecond

// newDistantRig returns a rig with dead letters whose broker is a trip away. Connecting itself takes no time.
func newDistantRig(b *Bubble) *Rig {
	broker := b.NewBroker(kfake.SeedTopics(1, deadTopic))
	front := b.ListenBefore(broker.ListenAddrs()[0], func(client, server net.Conn) {
		var both sync.WaitGroup
		both.Go(func() { delayFrames(server, client) })
		delayFrames(client, server)
		both.Wait()
	})
	up := upstream.Config{Brokers: broker.ListenAddrs(), Network: func(context.Context, string) (net.Conn, error) { return b.Dial(front) }}
	r := StartRig(b.T, up, broker, ByHeader, withDeadLetters, Patient, func(c *proxy.Config) {
		c.Network, c.IDs.Journal.Dir, c.IDs.Journal.Log = b.Listen, b.T.TempDir(), zap.NewNop()
	})
	r.Network = func(_ context.Context, addr string) (net.Conn, error) { return b.Dial(addr) }
	return r
}

// delayFrames passes each frame on after half a trip. Frames don't wait for each other.
func delayFrames(to, from net.Conn) {
	type held struct {
		frame []byte
		until time.Time
	}
	all := make(chan held, 1024)
	go func() {
		defer close(all)
		for {
			frame, err := ReadFrame(from)
			if err != nil {
				return
			}
			all <- held{frame, time.Now().Add(trip / 2)}
		}
	}()
	for one := range all {
		time.Sleep(time.Until(one.until))
		WriteFrame(to, one.frame)
	}
	to.Close()
}

// giveUp sends a batch over a new connection, and closes that after some time, without reading the answer.
func giveUp(t *testing.T, r *Rig, acks int16, b Batch, after time.Duration) {
	c := r.Dial(t)
	c.Ask(kmsg.NewPtrApiVersionsRequest())
	c.Send(ProduceRequest(9, acks, b))
	time.Sleep(after)
	c.Conn.Close()
}

// afterLeftAttempt returns a rig that has stored "a", and then "bc" for a client that had gone.
func afterLeftAttempt(b *Bubble) *Rig {
	r := newDistantRig(b)
	c := r.Dial(b.T)
	Expect(b.T, "code", c.Produce(ProduceRequest(9, -1, Lettered(0, "aa")))[0].Code, 0)
	c.Conn.Close()
	time.Sleep(time.Second)
	giveUp(b.T, r, -1, Lettered(0, "bc"), trip/2)
	time.Sleep(10 * time.Second)
	return r
}

// With Kafka alone, each of these takes two round trips: ApiVersions and Produce.
func TestRoundTripsOfAComeback(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retry, log     string
		trips, letters int
	}{
		"finished records":            {"bc", "abc", 1, 0},
		"and a new one":               {"bcd", "abcd", 2, 0},
		"and a new one twice":         {"bcdd", "abcd", 3, 1},
		"and a repeat of another one": {"bcda", "abcd", 4, 1},
		"only a repeat":               {"a", "abc", 4, 1},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := afterLeftAttempt(b)
				began, next := time.Now(), r.Dial(t)
				next.Ask(kmsg.NewPtrApiVersionsRequest())
				Expect(t, "code", next.Produce(ProduceRequest(9, -1, Lettered(0, c.retry)))[0].Code, 0)
				Expect(t, "round trips", int(time.Since(began)/trip), c.trips)
				Expect(t, "log", r.Direct(t).Values(), c.log)
				Expect(t, "letters", int(lettersIn(r))-1, c.letters)
			})
		})
	}
}

// Only a finished record may be answered from the old topic, and only if the connection is older than the new one.
func TestAComebackToARecreatedTopic(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		connectsFirst bool
		retry, log    string
	}{
		"before it connects":           {false, "bc", "bc"},
		"with another stored id":       {true, "bca", "bca"},
		"with a finished id once more": {true, "bcC", "bc"},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := afterLeftAttempt(b)
				next := r.Dial(t)
				if !c.connectsFirst {
					r.RemakeTopic(t)
				}
				next.Ask(kmsg.NewPtrApiVersionsRequest())
				if c.connectsFirst {
					r.RemakeTopic(t)
				}
				retry := Lettered(0, c.retry)
				retry.IDs = strings.ToLower(strings.Join(strings.Split(c.retry, ""), " "))
				Expect(t, "code", next.Produce(ProduceRequest(9, -1, retry))[0].Code, 0)
				Expect(t, "log", r.Direct(t).Values(), c.log)
			})
		})
	}
}

// failingPartitions returns how many partitions have failing writes.
func failingPartitions(r *Rig) (count int) {
	for _, f := range r.Stats().Messages.Failures.All() {
		if !f.Since.IsZero() {
			count++
		}
	}
	return count
}

// Every attempt is stored, but too late for its client.
func TestWritesFailIfAClientKeepsLeaving(t *testing.T) {
	t.Parallel()
	succeed := func(t *testing.T, r *Rig, partition int32) {
		c := r.Dial(t)
		defer c.Conn.Close()
		Expect(t, "code", c.Produce(ProduceRequest(9, -1, Lettered(partition, "z")))[0].Code, 0)
	}
	for name, c := range map[string]struct {
		acks         int16
		waits, pause time.Duration
		meanwhile    func(*testing.T, *Rig)
		fails        bool
	}{
		"it keeps leaving":             {acks: -1, waits: trip / 2, pause: 10 * time.Second, fails: true},
		"another partition works":      {acks: -1, waits: trip / 2, pause: 10 * time.Second, meanwhile: func(t *testing.T, r *Rig) { succeed(t, r, 1) }, fails: true},
		"it has successes in between":  {acks: -1, waits: trip / 2, pause: 10 * time.Second, meanwhile: func(t *testing.T, r *Rig) { succeed(t, r, 0) }},
		"it waits for its answers":     {acks: -1, waits: 5 * trip, pause: 10 * time.Second},
		"it exits without waiting":     {acks: -1, pause: 10 * time.Second},
		"it uses acks=0":               {acks: 0, waits: trip / 2, pause: 10 * time.Second},
		"it does not come back itself": {acks: -1, waits: trip / 2, pause: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := afterLeftAttempt(b)
				succeed(t, r, 0)
				for n, letter := range "defghi" {
					giveUp(t, r, c.acks, Lettered(0, string(letter)), c.waits)
					time.Sleep(c.pause)
					Expect(t, fmt.Sprint("fails after attempt ", n), failingPartitions(r) == 1, c.fails && n >= 3)
					if c.meanwhile != nil {
						c.meanwhile(t, r)
					}
				}
				Expect(t, "log", r.Direct(t).Values(), "abczdefghi")
				succeed(t, r, 0)
				Expect(t, "partitions that fail after a success", failingPartitions(r), 0)
			})
		})
	}
}

// The client's request is still being decided on, since its new connection has to confirm the topic.
func TestWritesFailUntilALeavingClientIsGone(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := newDistantRig(b)
		time.Sleep(time.Second)
		for range 8 {
			c := r.Dial(t)
			c.Send(ProduceRequest(9, -1, Lettered(0, "a")))
			time.Sleep(trip / 2)
			c.Conn.Close()
			time.Sleep(5 * time.Second)
		}
		Expect(t, "partitions that fail", failingPartitions(r), 1)
		time.Sleep(12 * time.Second)
		Expect(t, "afterwards", failingPartitions(r), 0)
	})
}
