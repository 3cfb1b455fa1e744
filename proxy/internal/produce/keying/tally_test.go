package keying

import (
	"fmt"
	"testing"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/steptest"
	"github.com/oncegate/oncegate/proxy/stats"
)

func (w world) tally() stats.Tally {
	tally, _ := w.Stats.Rules.Of(w.cfg.Keys.Rules().Of(steptest.Topic).Name()).Read()
	return tally
}

// originals returns the offsets of the originals of the last repeats, the newest first. A ! marks a conflict.
func (w world) originals() (all []string) {
	for _, r := range w.Stats.Repeats.Last() {
		all = append(all, fmt.Sprint(r.Offset, map[bool]string{true: "!"}[r.Conflicts]))
	}
	return all
}

// store sends a batch that gets no slot by its keys, and lets the broker answer.
func (c *conn) store(batch []byte, code int16, offset int64) {
	c.t.Helper()
	c.send(batch)
	p, told := c.Answer(code, offset)
	c.Observe(p, &wire.ProduceResponse{Partitions: []wire.ProduceResponsePartition{*told}})
}

func TestObservedRecordsAreCounted(t *testing.T) {
	t.Parallel()
	observed := byID
	observed.Observe = true
	w := newWorld(t, observed)
	c := w.connect(t)
	c.store(plain("1=a 2=b"), wire.NotEnoughReplicas, -1)
	c.store(plain("1=a 2=b"), wire.None, 40)
	for range 2 {
		c.store(plain("1=a 2=other 3=c x"), wire.None, 42)
	}
	expect(t, "counts", w.tally(), stats.Tally{Stored: 3, Repeated: 2, NoID: 1, Conflicts: 1})
	expect(t, "originals", w.originals(), []string{"41!", "40"})
}
