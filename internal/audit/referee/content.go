package referee

import (
	"fmt"
	"maps"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
)

// contentKey identifies equal records. A null record key or value counts as an empty one.
type contentKey struct{ key, value string }

func (k contentKey) String() string {
	if k.key == "" {
		return fmt.Sprintf("%.40q", k.value)
	}
	return fmt.Sprintf("%.40q with record key %.40q", k.value, k.key)
}

// content counts the records with one content. They can't be told apart.
type content struct {
	meant   int64                        // messages that clients sent, without retries
	acked   map[int32]int64              // acknowledgements, by partition
	offsets map[audit.Place]*ackedOffset // the offsets in acknowledgements
	copies  map[int32]int64              // in the log, by partition
}

// ackedOffset is an offset that acknowledgements named.
type ackedOffset struct {
	times int64
	found bool // the log holds a copy there
}

// contentOf finds or makes the entry of a content.
func (c *Checker) contentOf(k contentKey) *content {
	x := c.contents[k]
	if x == nil {
		x = &content{
			acked:   make(map[int32]int64),
			offsets: make(map[audit.Place]*ackedOffset),
			copies:  make(map[int32]int64),
		}
		c.contents[k] = x
	}
	return x
}

// answered counts an acknowledgement.
func (x *content) answered(p audit.Place) {
	x.acked[p.Partition]++
	if p.Offset < 0 {
		return
	}
	if x.offsets[p] == nil {
		x.offsets[p] = &ackedOffset{}
	}
	x.offsets[p].times++
}

// stored counts a copy.
func (x *content) stored(p audit.Place) {
	x.copies[p.Partition]++
	if t := x.offsets[p]; t != nil {
		t.found = true
	}
}

// unbacked returns how many acknowledgements have no copy of their own. Either a
// partition has fewer copies, or several acknowledgements named the same one.
func (x *content) unbacked() (n int64) {
	for partition, acked := range x.acked {
		shared := int64(0)
		for p, t := range x.offsets {
			if p.Partition == partition {
				shared += t.times - 1
			}
		}
		n += max(0, acked-x.copies[partition], shared)
	}
	return n
}

// checkContents compares messages, acknowledgements and copies of each content.
func (c *Checker) checkContents() {
	rep := &c.report
	keys := slices.SortedFunc(maps.Keys(c.contents), func(a, b contentKey) int {
		return slices.Compare([]string{a.key, a.value}, []string{b.key, b.value})
	})
	for _, k := range keys {
		x := c.contents[k]
		acked, copies := sum(x.acked), sum(x.copies)
		rep.Distinct += min(copies, x.meant)
		rep.UnackedStored += max(0, copies-acked)
		named, wrong := int64(0), int64(0)
		for _, t := range x.offsets {
			named += t.times
			if !t.found {
				wrong += t.times
			}
		}
		rep.UnknownOffset += acked - named
		f := Fault{Detail: fmt.Sprintf("%v: %d meant, %d acknowledged, %d stored", k, x.meant, acked, copies)}
		unbacked := x.unbacked()
		f.Kind = Unbacked
		rep.addTimes(f, unbacked)
		f.Kind = WrongOffset
		rep.addTimes(f, max(0, wrong-unbacked))
		f.Kind = Surplus
		rep.addTimes(f, max(0, copies-x.meant))
	}
}

func sum(byPartition map[int32]int64) (n int64) {
	for _, m := range byPartition {
		n += m
	}
	return n
}
