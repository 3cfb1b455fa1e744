package standin

import (
	"net"
	"sync"
)

// outflow writes a standIn's answers to the client's connection. It holds back some of them, as the
// kernel does for a broker: a client may send several requests before it reads the first answer.
type outflow struct {
	to      net.Conn
	mu      sync.Mutex
	changed sync.Cond
	waiting []byte
	closed  bool
}

// mostWaiting is how many bytes wait for the client before Write waits, too.
const mostWaiting = 256 << 10

func newOutflow(to net.Conn) *outflow {
	o := &outflow{to: to}
	o.changed.L = &o.mu
	return o
}

func (o *outflow) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.waiting) > mostWaiting && !o.closed {
		o.changed.Wait()
	}
	if o.closed {
		return 0, net.ErrClosed
	}
	o.waiting = append(o.waiting, p...)
	o.changed.Broadcast()
	return len(p), nil
}

// Close ends the connection once the client has everything that was written.
func (o *outflow) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.changed.Broadcast()
	return nil
}

// run writes until Close is called or the client has closed the connection.
func (o *outflow) run() {
	defer o.to.Close()
	defer o.Close()
	var sending []byte
	for {
		o.mu.Lock()
		for len(o.waiting) == 0 && !o.closed {
			o.changed.Wait()
		}
		sending, o.waiting = o.waiting, sending[:0]
		o.changed.Broadcast()
		o.mu.Unlock()
		if len(sending) == 0 {
			return
		}
		if _, err := o.to.Write(sending); err != nil {
			return
		}
		if cap(sending) > keptBytes {
			sending = nil
		}
	}
}
