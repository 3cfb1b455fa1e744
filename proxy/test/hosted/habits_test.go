package hosted

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

func loseNext(h *habits) { h.losesNext = true }

// Behind each habit, a response is lost, and an error comes after an append. The service alone then has duplicates.
func TestOnceAndInOrder(t *testing.T) {
	t.Parallel()
	for name, h := range map[string]habits{
		"a limit for requests": {maxRequest: eventHubsLimit}, "only gzip": {onlyGzip: true}, "zones": {hasZones: true},
	} {
		run := func(s *side) harm {
			p := s.producer(kgo.ClientID(zonedID), kgo.ProducerBatchCompression(kgo.GzipCompression()))
			p.stream(time.Second, 2)
			s.change(loseNext)
			p.stream(time.Second, 2)
			s.change(func(h *habits) { h.failsAfterNext = wire.NotLeaderOrFollower })
			p.stream(time.Second, 2)
			return p.finish()
		}
		t.Run(name, func(t *testing.T) {
			withAndWithoutRule(t, func(t *testing.T, b *Bubble, rule func(*proxy.Config)) {
				Expect(t, "the service alone has duplicates", run(alone(b, h)).twice > 0, true)
				Expect(t, "harm", run(through(b, h, rule)), harm{})
			})
		})
	}
}

// A backlog for several partitions is joined, and sent again. No request is larger than the client's own.
func TestLimitForRequests(t *testing.T) {
	t.Parallel()
	withAndWithoutRule(t, func(t *testing.T, b *Bubble, rule func(*proxy.Config)) {
		s := through(b, habits{maxRequest: eventHubsLimit}, rule)
		p := s.producer()
		p.stream(time.Second, Partitions)
		s.change(loseNext)
		for n := range 1000 {
			p.send(int32(n%Partitions), 10_000)
		}
		Expect(t, "harm", p.finish(), harm{})
		Expect(t, "oversized requests", s.count(&s.oversized), 0)
	})
}

// One batch of a backlog gets an error that no client retries. The others are stored.
func TestOneFinalError(t *testing.T) {
	t.Parallel()
	for _, code := range []int16{policyViolation, unknownServerError} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			withAndWithoutRule(t, func(t *testing.T, b *Bubble, rule func(*proxy.Config)) {
				s := through(b, habits{}, rule)
				c := s.rig.Dial(t)
				got := burstWithRefusal(s, c, code)
				failed := 0
				for _, answers := range got {
					if answers[0].Code != wire.None {
						Expect(t, "error", answers[0].Code, code)
						failed++
					}
				}
				if refused := s.count(&s.refused); refused == 0 || failed > refused {
					t.Errorf("%d messages have failed, and the service has refused %d", failed, refused)
				}
				Expect(t, "records", c.End(0), int64(1+len(got)-failed))
			})
		})
	}
}

// burstWithRefusal sends 40 requests, and 40 more while the first batch of those is on its way to its refusal.
func burstWithRefusal(s *side, c *Client, code int16) (got [][]Answer) {
	const half = 40
	request := func(n int) Batch {
		b := WithIDs(0, fmt.Sprint(n))
		b.Timestamp = Recent
		return b
	}
	Expect(s.t, "the first batch", c.Produce(ProduceRequest(9, -1, request(-1)))[0].Code, 0)
	s.change(func(h *habits) { h.refusesNext = code })
	first := c.Next + 1
	for n := range 2 * half {
		c.Send(ProduceRequest(9, -1, request(n)))
		if n == half {
			time.Sleep(takes / 2)
		}
	}
	for n := range int32(2 * half) {
		got = append(got, AnswersOf(c.Receive(ProduceRequest(9, -1), first+n)))
	}
	return got
}

// One program uses a codec that the service lacks. It gets the service's error, and other programs stay protected.
func TestOtherCodec(t *testing.T) {
	t.Parallel()
	withAndWithoutRule(t, func(t *testing.T, b *Bubble, rule func(*proxy.Config)) {
		s := through(b, habits{onlyGzip: true}, rule)
		stranger := s.producer(kgo.ClientID("stranger"), kgo.ProducerBatchCompression(kgo.SnappyCompression()))
		stranger.send(0, 2000)
		Expect(t, "the stranger's harm", stranger.finish(), harm{failed: 1})
		p := s.producer()
		p.stream(time.Second, 1)
		s.change(loseNext)
		p.stream(time.Second, 1)
		Expect(t, "harm", p.finish(), harm{})
		Expect(t, "batches without a producer id", s.count(&s.unstamped), 0)
	})
}

// Oncegate stops stamping while its writer has a backlog. The later batches don't go past that.
func TestTopicThatTakesNoStamps(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		s := through(b, habits{})
		p := s.producer()
		p.stream(time.Second, 1) // franz-go has only one request in flight at first
		s.change(func(h *habits) { h.hasOldFormat = true })
		p.stream(time.Second, 1)
		Expect(t, "harm", p.finish(), harm{})
		s.rig.SaidOnce(t, "takes no batches with a producer id", "message.format.version")
	})
}

// The service refuses every batch. The producer gets its errors at once, and does not fall behind.
func TestFinalErrorThatLasts(t *testing.T) {
	t.Parallel()
	for name, h := range map[string]habits{"a codec": {onlyGzip: true}, "throttling": {refusesAll: policyViolation}} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutRule(t, func(t *testing.T, b *Bubble, rule func(*proxy.Config)) {
				p := through(b, h, rule).producer(kgo.ProducerBatchCompression(kgo.SnappyCompression()))
				for range 500 {
					p.send(0, 500)
					time.Sleep(takes / 4)
				}
				Expect(t, "harm", p.finish(), harm{failed: 500})
				if wait := p.longest[0]; wait > time.Second {
					t.Errorf("the longest wait is %v", wait)
				}
			})
		})
	}
}

// A partition moves, which takes a second. The writer finds the leader that is meant for its client.
func TestZones(t *testing.T) {
	t.Parallel()
	withAndWithoutRule(t, func(t *testing.T, b *Bubble, rule func(*proxy.Config)) {
		s := through(b, habits{hasZones: true}, rule)
		p := s.producer(kgo.ClientID(zonedID))
		p.stream(time.Second, 1)
		s.change(func(h *habits) { h.denied = []int32{0} })
		p.stream(time.Second, 1)
		s.change(func(h *habits) { h.denied = nil })
		Expect(t, "harm", p.finish(), harm{})
		if wait := p.longest[0]; wait < time.Second || wait > 2*time.Second {
			t.Errorf("the longest wait is %v", wait)
		}
	})
}
