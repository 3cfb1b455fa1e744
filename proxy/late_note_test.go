package proxy

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/journal"
)

// A client sends a message while Oncegate repairs the connection to the broker, and then
// disconnects. Its retry is stored and answered. The first attempt was still to be sent, and
// must not be written to the journal again. Otherwise, after a restart, the next equal message
// would not be stored.
func TestSpentBatchIsNotNotedAgain(t *testing.T) {
	t.Parallel()
	for range 5 {
		if spendDuringARepair(t) {
			return
		}
	}
	t.Error("each repair was given up before the second message was read")
}

// spendDuringARepair reports whether the second message was read during the repair. Otherwise there is
// nothing to check.
func spendDuringARepair(t *testing.T) bool {
	broker := newBroker(t)
	cut, mended := make(chan struct{}), make(chan struct{})
	addr := listenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
		for {
			select {
			case <-cut: // from now on nobody answers
				<-mended
				return
			default:
			}
			request, err := readFrame(client)
			if err != nil || !writeFrame(server, request) {
				return
			}
			if request[1] == byte(kmsg.Produce) {
				<-cut
				return
			}
			answer, err := readFrame(server)
			if err != nil || !writeFrame(client, answer) {
				return
			}
		}
	})
	dir := t.TempDir()
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	r := &journaled{newRigBefore(t, broker, []string{addr}, func(c *Config) { c.Journal, c.GiveUp = j, 2*time.Second }), dir}
	retry := r.dial(t) // over the broker's own address
	r.addr = r.Addr().String()
	gone := r.dial(t)
	gone.send(produceRequest(9, 1, plain(1, "x", 7)))
	eventually(t, "the first is on its way", func() bool { return r.Stats().Stamped.Load() == 1 })
	close(cut)
	r.logged(t, "the upstream connection broke")
	gone.sendQuietly(produceRequest(9, 1, plain(0, "a", 7)))
	gaveUp := func() bool { return r.logs.FilterMessageSnippet("gave up on unanswered requests").Len() > 0 }
	eventually(t, "the second has its stamp", func() bool { return r.Stats().Stamped.Load() == 2 || gaveUp() })
	if gone.conn.Close(); gaveUp() {
		close(mended)
		return false
	}
	eventually(t, "both are open", func() bool { return r.OpenCopies() == 2 })
	expect(t, "retry", retry.produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	close(mended)
	eventually(t, "the first connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
	next := r.kill(t).dial(t)
	expect(t, "another equal message", next.produce(produceRequest(9, 1, plain(0, "a", 8))), []answerOf{{0, 0, 1}})
	expect(t, "log end", r.direct(t).end(0), 2)
	return true
}
