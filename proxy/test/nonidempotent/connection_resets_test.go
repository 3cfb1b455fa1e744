package nonidempotent_test

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Clients read successes and reset their connections while other answers are on their way.
// Each success must have its own copy.
func TestSuccessesBeforeManyResets_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	const clientCount, resets = 3, 50
	r := NewRig(t)
	var told [clientCount]atomic.Int64
	var clients sync.WaitGroup
	for at := range int32(clientCount) {
		clients.Go(func() {
			for range resets {
				c := r.Dial(t)
				c.Name = string(rune('x' + at))
				for range 3 { // after that, its machine acknowledges answers with a delay
					c.Produce(ProduceRequest(9, 1, Plain(clientCount, "c", 7)))
				}
				for range 2 {
					c.Send(ProduceRequest(9, 1, Plain(at, "a", 7)))
				}
				for range 6 {
					c.Send(ProduceRequest(9, 1, Plain(clientCount, "b", 7)))
				}
				for range 2 {
					if _, err := ReadFrame(c.Conn); err != nil {
						t.Error(err)
					}
					told[at].Add(1)
				}
				c.Conn.(*net.TCPConn).SetLinger(0)
				c.Conn.Close()
			}
		})
	}
	clients.Wait()
	direct := r.Direct(t)
	for at := range int32(clientCount) {
		Expect(t, "copies", direct.End(at), told[at].Load())
	}
}
