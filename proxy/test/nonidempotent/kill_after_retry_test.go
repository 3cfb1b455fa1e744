package nonidempotent_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// A client sends a message while Oncegate repairs the connection to the broker, and then
// disconnects. Its retry is stored and answered. The first attempt was still to be sent, and
// must not be written to the journal again. Otherwise, after a restart, the next equal message
// would not be stored.
func TestSpentBatchIsNotNotedAgain(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	var down atomic.Bool
	mended, mend := context.WithCancel(t.Context())
	defer mend()
	addr := ListenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
		if down.Load() {
			<-mended.Done()
		}
		tap.EachRequest(func(x *tap.Exchange) {
			if x.Key != kmsg.Produce {
				x.Pass()
				return
			}
			down.Store(true)
			x.Send()
			x.Cut()
		})(client, server)
	})
	dir := t.TempDir()
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	r := &Journaled{Rig: NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.Journal = j }), Dir: dir}
	retry := r.Dial(t) // over the broker's own address
	r.BrokerAddr = r.Addr().String()
	gone := r.Dial(t)
	gone.Send(ProduceRequest(9, 1, Plain(1, "x", 7)))
	r.Logged(t, "the upstream connection broke")
	gone.Send(ProduceRequest(9, 1, Plain(0, "a", 7)))
	Eventually(t, "the second has arrived", func() bool { return r.Sum(func(s *Session) int { return s.Counts().Queued }) == 2 })
	gone.Conn.Close()
	Eventually(t, "the first is open", func() bool { return r.OpenCopies() > 0 })
	Expect(t, "retry", retry.Produce(ProduceRequest(9, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	mend()
	Eventually(t, "the first connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
	next := r.Kill(t).Dial(t)
	Expect(t, "another equal message", next.Produce(ProduceRequest(9, 1, Plain(0, "a", 8))), []Answer{{0, 0, 1}})
	Expect(t, "log end", r.Direct(t).End(0), 2)
}
