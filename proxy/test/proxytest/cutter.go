package proxytest

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/tap"
)

// Cutter forwards frames to a broker. For a number of Produce requests, it closes the
// connection instead of delivering the answer.
type Cutter struct {
	Addr string
	todo atomic.Int32
	Done atomic.Int32
}

func NewCutter(t *testing.T, target string) *Cutter {
	c := &Cutter{}
	c.Addr = ListenBefore(t, target, tap.EachRequest(c.serve))
	return c
}

func (c *Cutter) NextAnswers(n int32) { c.todo.Store(n) }

func (c *Cutter) serve(x *tap.Exchange) {
	if x.Key == unknownKey {
		x.Answer(x.Request[4:])
		return
	}
	answer := x.Forward()
	if answer != nil && x.Key == kmsg.Produce && c.todo.Add(-1) >= 0 {
		c.Done.Add(1)
		x.Cut()
	}
	x.Answer(answer)
}
