package proxy

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/test/tap"
)

// A client sends a message while Oncegate repairs the connection to the broker, and then
// disconnects. Its retry is stored and answered. The first attempt was still to be sent, and
// must not be written to the journal again. Otherwise, after a restart, the next equal message
// would not be stored.
func TestSpentBatchIsNotNotedAgain(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	var down atomic.Bool
	mended, mend := context.WithCancel(t.Context())
	defer mend()
	addr := listenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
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
	r := &journaled{newRigBefore(t, broker, []string{addr}, func(c *Config) { c.Journal = j }), dir}
	retry := r.dial(t) // over the broker's own address
	r.addr = r.Addr().String()
	gone := r.dial(t)
	gone.send(produceRequest(9, 1, plain(1, "x", 7)))
	r.logged(t, "the upstream connection broke")
	gone.send(produceRequest(9, 1, plain(0, "a", 7)))
	eventually(t, "the second has its stamp", func() bool { return r.Stats().Stamped.Load() == 2 })
	gone.conn.Close()
	eventually(t, "both are open", func() bool { return r.OpenCopies() == 2 })
	expect(t, "retry", retry.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	mend()
	eventually(t, "the first connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
	next := r.kill(t).dial(t)
	expect(t, "another equal message", next.produce(produceRequest(9, 1, plain(0, "a", 8))), []answerOf{{0, 0, 1}})
	expect(t, "log end", r.direct(t).end(0), 2)
}
