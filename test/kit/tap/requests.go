package tap

import (
	"encoding/binary"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Exchange is one Kafka request in a tap. Frames have no length prefix. Once a connection has
// broken or was cut, the methods do nothing.
type Exchange struct {
	Request []byte
	Key     kmsg.Key

	client, server net.Conn
	over           bool
}

// EachRequest returns a Handler that reads one request after the other, as a broker does. Only
// what handle passes on reaches the other side.
func EachRequest(handle func(*Exchange)) Handler {
	return func(client, server net.Conn) {
		for x := (Exchange{client: client, server: server}); !x.over; handle(&x) {
			var err error
			if x.Request, err = ReadFrame(client); err != nil || len(x.Request) < 2 {
				return
			}
			x.Key = kmsg.Key(binary.BigEndian.Uint16(x.Request))
		}
	}
}

// Send passes the request on, and does not wait for its answer.
func (x *Exchange) Send() { x.over = x.over || !WriteFrame(x.server, x.Request) }

// Forward passes the request on, and returns the broker's answer, or nil if none came.
func (x *Exchange) Forward() (answer []byte) {
	if x.Send(); x.over {
		return nil
	}
	answer, err := ReadFrame(x.server)
	if err != nil {
		x.Cut()
		return nil
	}
	return answer
}

// Answer sends a frame to the client.
func (x *Exchange) Answer(frame []byte) { x.over = x.over || !WriteFrame(x.client, frame) }

// Write sends any bytes to the client.
func (x *Exchange) Write(b []byte) {
	if !x.over {
		_, err := x.client.Write(b)
		x.over = err != nil
	}
}

// Pass passes the request and its answer on.
func (x *Exchange) Pass() { x.Answer(x.Forward()) }

// Cut ends both connections when the handler returns.
func (x *Exchange) Cut() { x.over = true }

// ReadFrame returns the next frame.
func ReadFrame(r io.Reader) ([]byte, error) {
	var n [4]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(n[:]))
	_, err := io.ReadFull(r, frame)
	return frame, err
}

// WriteFrame writes a frame behind its length, and reports whether that has worked.
func WriteFrame(w io.Writer, frame []byte) bool {
	_, err := w.Write(Prefixed(frame))
	return err == nil
}

// Prefixed returns a copy of a frame, with its length before it.
func Prefixed(frame []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)
}
