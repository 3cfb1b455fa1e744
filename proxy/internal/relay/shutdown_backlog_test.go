package relay_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	. "github.com/oncegate/oncegate/proxy/internal/proxytest"
	"github.com/oncegate/oncegate/test/tap"
)

// A client has a backlog for a slow broker when a shutdown begins. Each of its batches that is stored
// gets a success, so that the client sends none of them again through another Oncegate.
func TestShutdownUnderABacklog(t *testing.T) {
	t.Parallel()
	const drainTimeout = 20 * time.Second
	for name, tc := range map[string]struct {
		perRequest time.Duration
		joined     bool // otherwise each request has another timeout, and goes by itself
		all        bool // there is time for the whole backlog
	}{
		"there is time for all":       {100 * time.Millisecond, false, true},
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
				const backlog = 30
				var requests []byte
				for id := range int32(backlog) {
					req := ProduceRequest(9, 1, Plain(0, "a", int64(id)))
					if !tc.joined {
						req.TimeoutMillis += id
					}
					request := wire.AppendRequest(nil, id, c.Name, req)
					requests = append(requests, tap.Prefixed(request)...)
				}
				if _, err := c.Conn.Write(requests); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()

				within, cancel := context.WithTimeout(t.Context(), drainTimeout)
				defer cancel()
				ended := make(chan error, 1)
				go func() { ended <- r.Shutdown(within) }()
				successes := int64(0)
				for {
					response, err := ReadFrame(c.Conn)
					if err != nil {
						break
					}
					told, err := DecodeProduce(response, int32(successes))
					if err != nil {
						t.Fatal(err)
					}
					Expect(t, "answer", told, []Answer{{0, 0, successes}})
					successes++
				}
				if err := <-ended; err != nil {
					t.Error(err)
				}
				time.Sleep(time.Minute) // the broker handles what it has got
				Expect(t, "stored", r.Direct(t).End(0), successes)
				Expect(t, "all are answered", successes == backlog, tc.all)
			})
		})
	}
}
