package proxy

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// Clients read successes and reset their connections while other answers are on their way.
// Each success must have its own copy.
func TestSuccessesBeforeManyResets(t *testing.T) {
	t.Parallel()
	const clientCount, resets = 3, 50
	r := newRig(t)
	var told [clientCount]atomic.Int64
	var clients sync.WaitGroup
	for at := range int32(clientCount) {
		clients.Go(func() {
			for range resets {
				c := r.dial(t)
				c.name = string(rune('x' + at))
				for range 3 { // after that, its machine acknowledges answers with a delay
					c.produce(produceRequest(9, 1, plain(clientCount, "c", 7)))
				}
				for range 2 {
					c.send(produceRequest(9, 1, plain(at, "a", 7)))
				}
				for range 6 {
					c.send(produceRequest(9, 1, plain(clientCount, "b", 7)))
				}
				for range 2 {
					if _, err := readFrame(c.conn); err != nil {
						t.Error(err)
					}
					told[at].Add(1)
				}
				c.conn.(*net.TCPConn).SetLinger(0)
				c.conn.Close()
			}
		})
	}
	clients.Wait()
	direct := r.direct(t)
	for at := range int32(clientCount) {
		expect(t, "copies", direct.end(at), told[at].Load())
	}
}
