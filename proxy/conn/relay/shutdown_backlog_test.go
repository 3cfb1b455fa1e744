package relay_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// A client has a backlog for a slow broker when a shutdown begins. Each of its batches that is stored
// gets a success, so that the client sends none of them again through another Oncegate.
func TestShutdownUnderABacklog_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	const drainTimeout = 20 * time.Second
	for name, tc := range map[string]struct {
		perRequest time.Duration
		joined     bool // otherwise each batch is too large for that
		all        bool // there is time for the whole backlog
	}{
		"there is time for all":       {100 * time.Millisecond, true, true},
		"there is time for some":      {time.Second, false, false},
		"only for those in flight":    {3 * time.Second, false, false},
		"only just for the forwarded": {3900 * time.Millisecond, false, false},
		"the backlog is joined":       {3900 * time.Millisecond, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				broker := b.NewBroker()
				addr := b.ListenBefore(broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
					response := x.Forward()
					if x.Key == kmsg.Produce {
						time.Sleep(tc.perRequest)
					}
					x.Answer(response)
				}))
				r := b.NewRigBefore(broker, []string{addr}, Patient)
				c := r.DialAs(t, r.Addr().String(), "test")
				c.Conn.SetDeadline(time.Time{})

				// The client does not know that the broker is slow, and writes all at once.
				const backlog, large = 30, 50_000
				var requests []byte
				for id := range int32(backlog) {
					batch := Plain(0, "a", time.Now().UnixMilli())
					if !tc.joined {
						batch.Values = strings.Repeat("a", large)
					}
					request := wire.AppendRequest(nil, id, c.Name, ProduceRequest(9, 1, batch))
					requests = append(requests, tap.Prefixed(request)...)
				}
				go c.Conn.Write(requests)
				synctest.Wait()

				within, cancel := context.WithTimeout(t.Context(), drainTimeout)
				defer cancel()
				ended := make(chan error, 1)
				go func() { ended <- r.Shutdown(within) }()
				successes, stored := int32(0), int64(0)
				for {
					response, err := ReadFrame(c.Conn)
					if err != nil {
						break
					}
					told, err := DecodeProduce(response, successes)
					if err != nil {
						t.Fatal(err)
					}
					if told[0].Code == wire.NotEnoughReplicas { // it was not sent
						break
					}
					Expect(t, "answer", told, []Answer{{0, 0, stored}})
					successes++
					stored += map[bool]int64{true: 1, false: large}[tc.joined]
				}
				c.Conn.Close()
				if err := <-ended; err != nil {
					t.Error(err)
				}
				time.Sleep(time.Minute) // the broker handles what it has got
				Expect(t, "stored", r.Direct(t).End(0), stored)
				Expect(t, "all are answered", successes == backlog, tc.all)
			})
		})
	}
}
