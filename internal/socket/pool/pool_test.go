package pool

import (
	"testing"
	"testing/synctest"
	"time"
)

// named is a connection that adds its name to a list when it is closed.
type named struct {
	name   string
	closed *string
}

func (n named) Close() error {
	*n.closed += n.name
	return nil
}

func TestIdle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var p Idle[named]
		var closed string
		began := time.Now()
		for _, one := range []string{"a1", "b1", "a2", "c1", "b2", "a3", "a4"} {
			p.Put(one[:1], named{one, &closed})
			time.Sleep(time.Second)
		}
		if got, ok := p.Take("a"); !ok || got.name != "a4" {
			t.Errorf("took %q, want the one that was used last", got.name)
		}
		if got, ok := p.Take("d"); ok {
			t.Errorf("took %q for another address", got.name)
		}
		for _, step := range []struct {
			do     func()
			closes string
		}{
			{func() { p.Expire(began.Add(time.Second)) }, "a1"},
			{func() { p.Drop("b") }, "b1b2"},
			{func() { p.Trim(1) }, "a2c1"},
			{p.Close, "a3"},
			{func() { p.Put("a", named{"a4", &closed}) }, "a4"},
		} {
			closed = ""
			if step.do(); closed != step.closes {
				t.Errorf("closed %q, want %q", closed, step.closes)
			}
		}
	})
}
