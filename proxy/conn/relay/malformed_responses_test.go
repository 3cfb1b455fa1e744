package relay_test

import (
	"bytes"
	"encoding/binary"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// A broker sends an answer that can't be right. The client must never be told that its batch
// is stored. The proxy must keep working. Once the broker answers correctly again, the retry
// is stored or answered as it should be.
func TestRubbishFromBroker(t *testing.T) {
	t.Parallel()
	resized := func(size uint32) Lie {
		return func(_, response []byte) ([]byte, bool) {
			binary.BigEndian.PutUint32(response, size)
			return response, true
		}
	}
	changed := func(change func(*kmsg.ProduceResponse)) Lie {
		return func(request, response []byte) ([]byte, bool) {
			r := kmsg.NewPtrProduceResponse()
			r.Version = 9
			if err := r.ReadFrom(response[9:]); err != nil {
				panic(err)
			}
			change(r)
			out := r.AppendTo(bytes.Clone(response[:9]))
			frame.SetLength(out)
			return out, false
		}
	}
	for name, l := range map[string]Lie{
		"another correlation id": func(_, response []byte) ([]byte, bool) {
			response[7]++
			return response, false
		},
		"a negative size":           resized(1<<32 - 1),
		"no room for an answer":     resized(3),
		"the largest size there is": resized(1<<31 - 1),
		"a size of a gigabyte":      resized(1 << 30),
		"a part of it": func(_, response []byte) ([]byte, bool) {
			return response[:len(response)-3], true
		},
		"an answer that ends early": func(_, response []byte) ([]byte, bool) {
			response = response[:len(response)-3]
			frame.SetLength(response)
			return response, false
		},
		"an array of billions": func(_, response []byte) ([]byte, bool) {
			response = append(response[:9], 0xff, 0xff, 0xff, 0xff, 0x0f)
			frame.SetLength(response)
			return response, false
		},
		"it twice":                     func(_, response []byte) ([]byte, bool) { return append(response, response...), false },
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
			for kind, make := range map[string]func(c *Client) Batch{
				"tracked": func(c *Client) Batch { return Batch{PID: c.ProducerID(), Values: "ab", Timestamp: 7} },
				"stamped": func(*Client) Batch { return Plain(0, "ab", 7) },
			} {
				InBubble(t, func(t *testing.T, b *Bubble) {
					r, l := b.NewLyingRig(l, func(c *proxy.Config) { c.GiveUp = 300 * time.Millisecond })
					c := r.Dial(t)
					batch := make(c)
					l.On()
					req := ProduceRequest(9, -1, batch)
					id, end := c.Send(req), int64(2)
					frame, err := ReadFrame(c.Conn)
					if err == nil {
						told, err := DecodeProduce(frame, id)
						if err != nil {
							t.Errorf("%s: the client got an invalid answer: %v", kind, err)
						} else if len(told) != 1 || told[0].Code == wire.None && !isTruth(told[0]) {
							t.Errorf("%s: the client got the answer %+v", kind, told)
						} else if told[0].Code == wire.None && kind == "stamped" {
							end = 4 // it got a success, so what it sends again is new
						}
					} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
						t.Errorf("%s: no answer, and the connection stays open", kind)
					}
					l.Off()
					c.Conn.Close()
					again := r.Dial(t)
					var told []Answer
					if !wait.For(400*time.Millisecond, func() bool { told = again.Produce(req); return told[0].Code == wire.None }) {
						t.Errorf("%s: the retry is answered %+v", kind, told)
					}
					Expect(t, kind+": log end", again.End(0), end)
				})
			}
		})
	}
}

// isTruth reports whether an answer is the one that the broker gave.
func isTruth(a Answer) bool { return a == Answer{0, 0, 0} }
