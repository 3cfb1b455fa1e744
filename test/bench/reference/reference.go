// Package reference has the simplest possible proxies. Oncegate is compared with them.
package reference

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
)

// Pass copies data from src to dst until src ends.
type Pass func(dst, src net.Conn) error

// Serve accepts connections and connects each to target, one goroutine each
// way. It returns when l is closed.
func Serve(l net.Listener, target string, pass Pass) error {
	for {
		client, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer client.Close()
			server, err := net.Dial("tcp", target)
			if err != nil {
				fmt.Println(err)
				return
			}
			defer server.Close()
			var answers sync.WaitGroup
			answers.Go(func() {
				pass(client, server)
				client.Close()
			})
			pass(server, client)
			server.Close()
			answers.Wait()
		}()
	}
}

const maxFrame = 256 << 20

// Frames is the frame proxy. It reads each frame into a buffer, and writes it to dst. The
// buffer has 64 KiB, and grows to the size of the largest frame.
func Frames(dst, src net.Conn) error {
	buf := make([]byte, 64<<10)
	r, w := 0, 0
	for {
		for w-r < 4 {
			if r > 0 {
				r, w = 0, copy(buf, buf[r:w])
			}
			n, err := src.Read(buf[w:])
			if err != nil {
				return err
			}
			w += n
		}
		size := 4 + int(binary.BigEndian.Uint32(buf[r:]))
		if size > maxFrame {
			return fmt.Errorf("a frame of %d bytes", size-4)
		}
		if r+size > len(buf) {
			to := buf
			if size > len(buf) {
				to = make([]byte, size)
			}
			r, w, buf = 0, copy(to, buf[r:w]), to
		}
		for w-r < size {
			n, err := src.Read(buf[w:])
			if err != nil {
				return err
			}
			w += n
		}
		if _, err := dst.Write(buf[r : r+size]); err != nil {
			return err
		}
		if r += size; r == w {
			r, w = 0, 0
		}
	}
}

// retained is the number of frames that Retained keeps. Brokers remember as many batches of
// each producer.
const retained = 5

// Retained is the simplest proxy that keeps frames, so that it could send them again. It
// reads them into several buffers in turn. These fit less well into the CPU's cache than
// one buffer.
func Retained(dst, src net.Conn) error {
	in := bufio.NewReaderSize(src, 4<<10)
	var turns [retained][]byte
	for n := 0; ; n++ {
		head, err := in.Peek(4)
		if err != nil {
			return err
		}
		size := 4 + int(binary.BigEndian.Uint32(head))
		if size > maxFrame {
			return fmt.Errorf("a frame of %d bytes", size-4)
		}
		buf := turns[n%retained]
		if len(buf) < size {
			buf = make([]byte, size)
			turns[n%retained] = buf
		}
		if _, err := io.ReadFull(in, buf[:size]); err != nil {
			return err
		}
		if _, err := dst.Write(buf[:size]); err != nil {
			return err
		}
	}
}
