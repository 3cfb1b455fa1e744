package proxy_test

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// hangingRig returns a rig whose broker stores batches, but answers only after release is closed.
func hangingRig(t *testing.T, b *Bubble, change ...func(*proxy.Config)) (r *Rig, release chan struct{}) {
	broker := b.NewBroker()
	release = make(chan struct{})
	addr := b.ListenBefore(broker.ListenAddrs()[0], HoldAnswers(t, release))
	r = b.NewRigBefore(broker, []string{addr}, append(change, Patient)...)
	r.BrokerAddr = r.Addr().String()
	return r, release
}

// A client disconnects with three requests in flight, and retries them. If the broker has hung meanwhile, Kafka alone
// might have stored only the first request.
func TestRetriesAfterAHangCountAsUnsure(t *testing.T) {
	t.Parallel()
	type want = map[string]uint64
	for name, c := range map[string]struct {
		hangs time.Duration
		rule  func(*proxy.Config)
		want  want
	}{
		"a prompt broker":              {10 * time.Millisecond, func(*proxy.Config) {}, want{"retry": 6}},
		"a hanging broker":             {3 * time.Second, func(*proxy.Config) {}, want{"retry": 2, "unsure": 4}},
		"a prompt broker, and a rule":  {10 * time.Millisecond, ByContent, want{"id": 6}},
		"a hanging broker, and a rule": {3 * time.Second, ByContent, want{"id": 2, "unsure": 4}},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r, release := hangingRig(t, b, c.rule)
				now := time.Now().UnixMilli() + 1 // a whole second would prove no retry
				batches := []Batch{Plain(0, "ab", now), Plain(0, "cd", now), Plain(0, "ef", now)}
				first := r.Dial(t)
				for _, batch := range batches {
					first.Send(ProduceRequest(9, 1, batch))
				}
				time.Sleep(c.hangs)
				first.Conn.Close()
				time.Sleep(10 * time.Millisecond)
				close(release)
				r.AwaitSessions(t, 0)

				second := r.Dial(t)
				for _, batch := range batches {
					write(second, batch)
				}
				Expect(t, "stored", second.End(0), 6)
				Expect(t, "counted", counted(r), c.want)
			})
		})
	}
}

// A program stops waiting for an acknowledgement, and sends its message again over the same connection.
func TestRetryBeforeTheAcknowledgementIsNoticed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		apart, hangs time.Duration // between the two messages, and after the second
		second       string
		want         uint64
	}{
		"a retry":         {2 * time.Second, 0, "a", 1},
		"another message": {2 * time.Second, 0, "b", 0},
		"a burst":         {time.Millisecond, 2 * time.Second, "a", 0},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r, release := hangingRig(t, b)
				client := r.Dial(t)
				first := ProduceRequest(9, 1, Plain(0, "a", time.Now().UnixMilli()))
				firstID := client.Send(first)
				time.Sleep(c.apart)
				second := ProduceRequest(9, 1, Plain(0, c.second, time.Now().UnixMilli()))
				secondID := client.Send(second)
				time.Sleep(c.hangs)
				close(release)
				client.Receive(first, firstID)
				client.Receive(second, secondID)

				words := counts.Exceptions[counts.StoppedWaiting]
				Expect(t, "stored", client.End(0), 2)
				Expect(t, "counted", counted(r)[words.Name], c.want)
				Expect(t, "notices", len(r.Notices()), int(c.want))
			})
		})
	}
}
