package emulator

import (
	"net"
	"sync"
)

// responseBuffer writes a standIn's responses to the client's connection. It buffers some of them, as the
// kernel does for a broker: a client may send several requests before it reads the first response.
type responseBuffer struct {
	to      net.Conn
	mu      sync.Mutex
	changed sync.Cond
	waiting []byte
	closed  bool
}

// maxWaiting is how many bytes wait for the client before Write waits, too.
const maxWaiting = 256 << 10

func newResponseBuffer(to net.Conn) *responseBuffer {
	o := &responseBuffer{to: to}
	o.changed.L = &o.mu
	return o
}

func (o *responseBuffer) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.waiting) > maxWaiting && !o.closed {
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
func (o *responseBuffer) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.changed.Broadcast()
	return nil
}

// run writes until Close is called or the client has closed the connection.
func (o *responseBuffer) run() {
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
