package joining

import (
	"context"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/upstream"
)

// While the broker is slow, requests go one by one, so that several are in flight. When it is quick
// again, they must share the store's round trips again. Otherwise the client falls behind for good.
func TestOneSlowAnswerDoesNotEndGroups(t *testing.T) {
	t.Parallel()
	const storeAway, slowAnswer = 10 * time.Millisecond, 800 * time.Millisecond
	way, err := redis.Relay(redis.Start(t).Addr, func(p redis.Piece) {
		if p.Answer {
			time.Sleep(storeAway)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { way.Close() })
	var produces atomic.Int32
	var slow atomic.Bool
	broker := NewBroker(t)
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key == kmsg.Produce {
			if produces.Add(1); slow.Swap(false) {
				time.Sleep(slowAnswer)
			}
		}
		x.Pass()
	}))
	everyWay := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	r := StartRig(t, upstream.Config{Brokers: broker.ListenAddrs(), Network: everyWay}, broker, Sharing(t, &redis.Server{Addr: way.Addr().String()}))
	r.Network = nil
	c, next := r.Dial(t), 0
	send := func(n int) {
		var all []*kmsg.ProduceRequest
		for range n {
			next++
			all = append(all, ProduceRequest(9, -1, WithIDs(0, strconv.Itoa(next))))
		}
		for _, got := range c.Burst(all...) {
			Expect(t, "error", got[0].Code, 0)
		}
	}
	send(1)
	slow.Store(true)
	began := time.Now()
	send(2)
	alone := int(time.Since(began) / storeAway) // as many take as long as the slow answer
	produces.Store(0)
	send(alone + 50)
	if got := int(produces.Load()); got > alone+25 {
		t.Errorf("%d requests went upstream as %d", alone+50, got)
	}
}
