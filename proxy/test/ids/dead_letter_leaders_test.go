package ids_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/upstream"
)

// withLettersAt returns a rig whose dead letters are led by a second broker. handle gets that broker's requests.
func withLettersAt(b *Bubble, giveUp time.Duration, handle func(*tap.Exchange)) *Rig {
	t, broker := b.T, b.NewBroker(kfake.SeedTopics(1, deadTopic))
	_, _, err := broker.AddNode(1, 0)
	Expect(t, "a second broker", err, nil)
	Expect(t, "moved", broker.MoveTopicPartition(Topic, 0, 0), nil)
	Expect(t, "moved", broker.MoveTopicPartition(deadTopic, 0, 1), nil)
	all := broker.ListenAddrs()
	front := b.ListenBefore(all[1], tap.EachRequest(handle))
	up := upstream.Config{Brokers: all, Network: func(_ context.Context, addr string) (net.Conn, error) {
		if addr == all[1] {
			addr = front
		}
		return b.Dial(addr)
	}}
	return StartRig(t, up, broker, ByHeader, withDeadLetters, func(c *proxy.Config) {
		c.Network, c.BrokerCount, c.GiveUp = b.Listen, 2, giveUp
	})
}

func lettersIn(r *Rig) int64 { return r.Broker.PartitionInfos(deadTopic)[0].HighWatermark }

// In the control, Kafka elects nobody.
func TestAnElectionOnlyDelaysDeadLetters(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*tap.Exchange){"killed": (*tap.Exchange).Cut, "frozen": func(*tap.Exchange) {}} {
		for when, earlier := range map[string]string{"the first letter": "1", "a later letter": "1 1"} {
			t.Run(name+" before "+when, func(t *testing.T) {
				InBubble(t, func(t *testing.T, b *Bubble) { playElection(b, fail, earlier, true) })
				InBubble(t, func(t *testing.T, b *Bubble) { playElection(b, fail, earlier, false) })
			})
		}
	}
}

func playElection(b *Bubble, fail func(*tap.Exchange), earlier string, elects bool) {
	const election = 9 * time.Second
	var hasFailed atomic.Bool
	r := withLettersAt(b, election+3*time.Second, func(x *tap.Exchange) {
		if hasFailed.Load() {
			fail(x)
			return
		}
		x.Pass()
	})
	t, c := b.T, r.Dial(b.T)
	send := func(ids string) int16 { return c.Produce(ProduceRequest(9, -1, messages(0, "", ids)))[0].Code }
	Expect(t, "before", send(earlier), 0)
	before := lettersIn(r)
	hasFailed.Store(true)
	if elects {
		defer time.AfterFunc(election, func() { r.Broker.MoveTopicPartition(deadTopic, 0, 0) }).Stop()
	} else {
		Expect(t, "without a leader", send("1 2"), wire.RequestTimedOut)
		r.Logged(t, "can't write to a dead-letter topic")
		hasFailed.Store(false)
		time.Sleep(time.Minute)
	}
	Expect(t, "with a leader", send("1 2"), 0)
	Expect(t, "new letters", lettersIn(r)-before, 1)
}

// The letters of one batch take several requests. Together, those take longer than UPSTREAM_GIVE_UP.
func TestDeadLettersOutwaitASlowBroker(t *testing.T) {
	t.Parallel()
	const repeats = 5000
	for _, delay := range []time.Duration{0, time.Second} {
		InBubble(t, func(t *testing.T, b *Bubble) {
			r := withLettersAt(b, 2*time.Second, func(x *tap.Exchange) {
				if x.Key == kmsg.Produce {
					time.Sleep(delay)
				}
				x.Pass()
			})
			backlog := messages(0, "", "1"+strings.Repeat(" 1", repeats))
			Expect(t, "code", r.Dial(t).Produce(ProduceRequest(9, -1, backlog))[0].Code, 0)
			Expect(t, "letters", lettersIn(r), repeats)
		})
	}
}

func TestDeadLettersNeedNoOldVersions(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := withLettersAt(b, time.Minute, func(x *tap.Exchange) {
			x.PassOffering(tap.Ranges{kmsg.Produce: {12, 12}, kmsg.Metadata: {12, 12}})
		})
		Expect(t, "code", r.Dial(t).Produce(ProduceRequest(9, -1, messages(0, "", "1 1")))[0].Code, 0)
		Expect(t, "letters", lettersIn(r), 1)
	})
}

// The wait for dead letters is Kafka's time, also for a request that only stands behind them.
func TestDeadLettersAreNoAddedLatency(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := withLettersAt(b, time.Minute, func(x *tap.Exchange) {
			time.Sleep(150 * time.Millisecond)
			x.Pass()
		})
		time.Sleep(time.Second) // the stopwatch takes the time 0 for "not timed"
		c := r.Dial(t)
		for n := range 12 { // three requests each, so that each of them is timed in some round
			c.Produce(ProduceRequest(9, -1, messages(0, "", fmt.Sprintf("a%d", n))))
			repeat := ProduceRequest(9, -1, messages(0, "", fmt.Sprintf("a%d b%d", n, n)))
			behind := ProduceRequest(9, -1, messages(0, "", fmt.Sprintf("c%d", n)))
			first, second := c.Send(repeat), c.Send(behind)
			c.Receive(repeat, first)
			c.Receive(behind, second)
		}
		Expect(t, "letters", lettersIn(r), 12)
		if count, sum, _ := r.Stats().Added.Read(); count == 0 || sum >= 150*time.Millisecond {
			t.Errorf("%v were added to %d requests", sum, count)
		}
	})
}
