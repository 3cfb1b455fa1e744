package proxytest

import (
	"bytes"
	"encoding/binary"
	"io"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// liar forwards frames to a broker. It can replace the broker's answers to the test's clients
// by something else.
type liar struct {
	Addr string
	lie  atomic.Pointer[Lie]
}

// Lie returns what to send to the client instead of answer, a frame with its length prefix;
// nil for the true answer. If end is true, the connection is closed after that.
type Lie func(request, answer []byte) (instead []byte, end bool)

func (l *liar) tell(f Lie) { l.lie.Store(&f) }

func (l *liar) serve(x *tap.Exchange) {
	answer := x.Forward()
	f := l.lie.Load()
	if answer == nil || f == nil || x.Key != kmsg.Produce || !IsFromTest(x.Request) {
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

// IsFromTest reports whether a request has the client id of the tests' clients.
func IsFromTest(request []byte) bool {
	return bytes.Contains(request[:min(len(request), 20)], []byte("\x00\x04test"))
}

func DecodeProduce(frame []byte, id int32) ([]Answer, error) {
	if len(frame) < 5 || int32(binary.BigEndian.Uint32(frame)) != id {
		return nil, io.ErrUnexpectedEOF
	}
	r := kmsg.NewPtrProduceResponse()
	r.Version = 9
	if err := r.ReadFrom(frame[5:]); err != nil {
		return nil, err
	}
	return AnswersOf(r), nil
}

// LyingRig controls the liar between a rig's bootstrap listener and its broker.
type LyingRig struct {
	*liar
	F Lie
}

func (l *LyingRig) On()  { l.tell(l.F) }
func (l *LyingRig) Off() { l.lie.Store(nil) }

// TellProduce lets f replace the answers to Produce requests only.
func (l *LyingRig) TellProduce(f Lie) {
	l.tell(func(request, answer []byte) ([]byte, bool) {
		if binary.BigEndian.Uint16(request) != uint16(kmsg.Produce) {
			return nil, false
		}
		return f(request, answer)
	})
}

// Once lets l.f replace the next answer to a Produce request.
func (l *LyingRig) Once() {
	l.TellProduce(func(request, answer []byte) ([]byte, bool) {
		l.Off()
		return l.F(request, answer)
	})
}

func NewLyingRig(t *testing.T, f Lie, change ...func(*proxy.Config)) (*Rig, *LyingRig) {
	t.Helper()
	broker, l := NewBroker(t), &LyingRig{liar: new(liar), F: f}
	l.Addr = ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(l.serve))
	r := NewRigBefore(t, broker, []string{l.Addr}, change...)
	r.BrokerAddr = r.Addr().String()
	return r, l
}

// NewLyingRig is NewLyingRig in the bubble.
func (b *Bubble) NewLyingRig(f Lie, change ...func(*proxy.Config)) (*Rig, *LyingRig) {
	b.T.Helper()
	broker, l := b.NewBroker(), &LyingRig{liar: new(liar), F: f}
	l.Addr = b.ListenBefore(broker.ListenAddrs()[0], tap.EachRequest(l.serve))
	r := b.NewRigBefore(broker, []string{l.Addr}, change...)
	r.BrokerAddr = r.Addr().String()
	return r, l
}
