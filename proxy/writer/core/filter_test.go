package core

import (
	"slices"

	"github.com/oncegate/oncegate/test/kit/model"
)

// The model's filter writes all parts that it holds into one slot. dedup/ids has the model of what it may skip.

// ownBatch is the handle of the filter's batch.
const ownBatch = -1

// filter is the state of the model's filter.
type filter struct {
	slot   Stamp
	held   string // the numbers of its parts, one byte each
	hasPut bool
	result Answer[int, struct{}] // for its batch; the outcome is 0 until it has one
}

// firstSlotID is the first producer id for slots.
const firstSlotID = 100

func (w *world) filterActions() (all []model.Action) {
	f := &w.filter
	add := func(possible bool, name string, do func()) {
		if possible {
			all = append(all, model.Action{Name: name, Do: func() { do(); w.collect() }})
		}
	}
	add(w.w.Need() == Filter, "the filter takes parts", w.hold)
	add(f.held != "" && !f.hasPut, "the filter writes", func() {
		f.hasPut = true
		w.w.Put(Part[int]{Part: ownBatch, Acks: -1, Records: int32(len(f.held)), Bytes: 100 * len(f.held), Stamp: f.slot, Remembered: w.remembered()})
	})
	add(f.result.Outcome != 0, "the filter ends", w.release)
	return all
}

func (w *world) hold() {
	parts, _ := w.w.BeginFilter(0)
	for _, p := range parts {
		w.filter.held += string(rune(p.Part))
	}
}

// release gives each part its outcome, as package idfilter does.
func (w *world) release() {
	f := w.filter
	r, limit := f.result.Response, 0
	outcomes := make(map[int]Outcome)
	for i, part := range f.held {
		switch {
		case f.result.Outcome == Stored:
			outcomes[int(part)] = Stored
		case r.Code != codeInvalid:
		case len(f.held) == 1, slices.Contains(r.Invalid, int32(i)), w.bug == refusalForAll:
			outcomes[int(part)] = f.result.Outcome
			w.checkBlame(int(part))
		case r.Invalid == nil:
			limit = (len(f.held) + 1) / 2
		default:
			limit++
		}
	}
	w.filter = filter{slot: f.slot}
	switch {
	case f.result.Outcome == Stored:
		w.filter.slot.First += int32(len(f.held))
	case w.bug != slotUsedAgain:
		w.filter.slot = Stamp{ProducerID: f.slot.ProducerID + 1}
	}
	w.w.EndFilter(func(p *Part[int]) Outcome { return outcomes[p.Part] }, limit, 0)
	if f.result.Outcome == Stored || r.Code == codeInvalid {
		return
	}
	w.mayHaveFailed = w.mayHaveFailed || f.result.Outcome == InDoubt
	w.w.Fail(r)
}

func (w *world) checkBlame(part int) {
	if part+1 != w.invalid {
		w.found = "another part's error under a rule"
	}
}
