package proxy

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/test/tap"
	"github.com/oncegate/oncegate/test/wait"
)

// liar forwards frames to a broker. It can replace the broker's answers to the test's clients
// by something else.
type liar struct {
	addr string
	lie  atomic.Pointer[lie]
}

// lie returns what to send to the client instead of answer, a frame with its length prefix;
// nil for the true answer. If end is true, the connection is closed after that.
type lie func(request, answer []byte) (instead []byte, end bool)

func (l *liar) tell(f lie) { l.lie.Store(&f) }

func (l *liar) serve(x *tap.Exchange) {
	answer := x.Forward()
	f := l.lie.Load()
	if answer == nil || f == nil || x.Key != kmsg.Produce || !isFromTest(x.Request) {
		x.Answer(answer)
		return
	}
	answer = tap.Prefixed(answer)
	instead, end := (*f)(x.Request, answer)
	if instead == nil {
		instead = answer
	}
	if x.Write(instead); end {
		x.Cut()
	}
}

// isFromTest reports whether a request has the client id of the tests' clients.
func isFromTest(request []byte) bool {
	return bytes.Contains(request[:min(len(request), 20)], []byte("\x00\x04test"))
}

// A broker sends an answer that can't be right. The client must never be told that its batch
// is stored. The proxy must keep working. Once the broker answers correctly again, the retry
// is stored or answered as it should be.
func TestRubbishFromBroker(t *testing.T) {
	t.Parallel()
	resized := func(size uint32) lie {
		return func(_, answer []byte) ([]byte, bool) {
			binary.BigEndian.PutUint32(answer, size)
			return answer, true
		}
	}
	changed := func(change func(*kmsg.ProduceResponse)) lie {
		return func(request, answer []byte) ([]byte, bool) {
			r := kmsg.NewPtrProduceResponse()
			r.Version = 9
			if err := r.ReadFrom(answer[9:]); err != nil {
				panic(err)
			}
			change(r)
			out := r.AppendTo(bytes.Clone(answer[:9]))
			frame.SetLength(out)
			return out, false
		}
	}
	for name, l := range map[string]lie{
		"another correlation id": func(_, answer []byte) ([]byte, bool) {
			answer[7]++
			return answer, false
		},
		"a negative size":           resized(1<<32 - 1),
		"no room for an answer":     resized(3),
		"the largest size there is": resized(1<<31 - 1),
		"a size of a gigabyte":      resized(1 << 30),
		"a part of it": func(_, answer []byte) ([]byte, bool) {
			return answer[:len(answer)-3], true
		},
		"an answer that ends early": func(_, answer []byte) ([]byte, bool) {
			answer = answer[:len(answer)-3]
			frame.SetLength(answer)
			return answer, false
		},
		"an array of billions": func(_, answer []byte) ([]byte, bool) {
			answer = append(answer[:9], 0xff, 0xff, 0xff, 0xff, 0x0f)
			frame.SetLength(answer)
			return answer, false
		},
		"it twice":                     func(_, answer []byte) ([]byte, bool) { return append(answer, answer...), false },
		"HTTP":                         func(_, _ []byte) ([]byte, bool) { return []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), true },
		"a TLS alert":                  func(_, _ []byte) ([]byte, bool) { return []byte{0x15, 3, 3, 0, 2, 2, 10}, true },
		"nothing":                      func(_, _ []byte) ([]byte, bool) { return []byte{}, true },
		"no partitions":                changed(func(r *kmsg.ProduceResponse) { r.Topics = nil }),
		"another partition":            changed(func(r *kmsg.ProduceResponse) { r.Topics[0].Partitions[0].Partition = 3 }),
		"another topic":                changed(func(r *kmsg.ProduceResponse) { r.Topics[0].Topic = "refunds" }),
		"another partition as well":    changed(func(r *kmsg.ProduceResponse) { r.Topics = append(r.Topics, r.Topics[0]); r.Topics[1].Topic = "x" }),
		"the same partition, an error": changed(func(r *kmsg.ProduceResponse) { r.Topics[0].Partitions[0].ErrorCode = 6 }),
		"an error that does not exist": changed(func(r *kmsg.ProduceResponse) { r.Topics[0].Partitions[0].ErrorCode = 12345 }),
	} {
		t.Run(name, func(t *testing.T) {
			for kind, make := range map[string]func(c *testClient) testBatch{
				"tracked": func(c *testClient) testBatch { return testBatch{pid: c.producerID(), values: "ab", timestamp: 7} },
				"stamped": func(*testClient) testBatch { return plain(0, "ab", 7) },
			} {
				inBubble(t, func(t *testing.T, b *bubble) {
					r, l := b.newLyingRig(l, func(c *Config) { c.GiveUp = 300 * time.Millisecond })
					c := r.dial(t)
					batch := make(c)
					l.on()
					req := produceRequest(9, -1, batch)
					id, end := c.send(req), int64(2)
					frame, err := readFrame(c.conn)
					if err == nil {
						told, err := decodeProduce(frame, id)
						if err != nil {
							t.Errorf("%s: the client got an invalid answer: %v", kind, err)
						} else if len(told) != 1 || told[0].code == wire.None && !isTruth(told[0]) {
							t.Errorf("%s: the client got the answer %+v", kind, told)
						} else if told[0].code == wire.None && kind == "stamped" {
							end = 4 // it got a success, so what it sends again is new
						}
					} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
						t.Errorf("%s: no answer, and the connection stays open", kind)
					}
					l.off()
					c.conn.Close()
					again := r.dial(t)
					var told []answerOf
					if !wait.For(400*time.Millisecond, func() bool { told = again.produce(req); return told[0].code == wire.None }) {
						t.Errorf("%s: the retry is answered %+v", kind, told)
					}
					expect(t, kind+": log end", again.end(0), end)
				})
			}
		})
	}
}

// isTruth reports whether an answer is the one that the broker gave.
func isTruth(a answerOf) bool { return a == answerOf{0, 0, 0} }

func decodeProduce(frame []byte, id int32) ([]answerOf, error) {
	if len(frame) < 5 || int32(binary.BigEndian.Uint32(frame)) != id {
		return nil, io.ErrUnexpectedEOF
	}
	r := kmsg.NewPtrProduceResponse()
	r.Version = 9
	if err := r.ReadFrom(frame[5:]); err != nil {
		return nil, err
	}
	return answersOf(r), nil
}

// lyingRig controls the liar between a rig's bootstrap listener and its broker.
type lyingRig struct {
	*liar
	f lie
}

func (l *lyingRig) on()  { l.tell(l.f) }
func (l *lyingRig) off() { l.lie.Store(nil) }

// tellProduce lets f replace the answers to Produce requests only.
func (l *lyingRig) tellProduce(f lie) {
	l.tell(func(request, answer []byte) ([]byte, bool) {
		if binary.BigEndian.Uint16(request) != uint16(kmsg.Produce) {
			return nil, false
		}
		return f(request, answer)
	})
}

// once lets l.f replace the next answer to a Produce request.
func (l *lyingRig) once() {
	l.tellProduce(func(request, answer []byte) ([]byte, bool) {
		l.off()
		return l.f(request, answer)
	})
}

func newLyingRig(t *testing.T, f lie, change ...func(*Config)) (*rig, *lyingRig) {
	t.Helper()
	broker, l := newBroker(t), &lyingRig{liar: new(liar), f: f}
	l.addr = listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(l.serve))
	r := newRigBefore(t, broker, []string{l.addr}, change...)
	r.addr = r.Addr().String()
	return r, l
}

// newLyingRig is newLyingRig in the bubble.
func (b *bubble) newLyingRig(f lie, change ...func(*Config)) (*rig, *lyingRig) {
	b.t.Helper()
	broker, l := b.newBroker(), &lyingRig{liar: new(liar), f: f}
	l.addr = b.listenBefore(broker.ListenAddrs()[0], tap.EachRequest(l.serve))
	r := b.newRigBefore(broker, []string{l.addr}, change...)
	r.addr = r.Addr().String()
	return r, l
}
