package replay

import (
	"maps"
	"testing"
)

// noSender stands for a topic that is not compacted.
const noSender = 0

// leaveUnresolved frees the ids of some messages.
func (w *world) leaveUnresolved(all ...message) {
	for _, m := range all {
		delete(w.known, m.id)
		if w.memory != nil {
			w.memory.NoteUnresolved(Short(ID{m.id}))
		}
	}
}

// Any of a history's messages are unresolved, and the client retries all of them twice.
func TestRetryOfUnresolvedRecordsKeepsLastValues(t *testing.T) {
	history := []message{{1, 1}, {2, 2}, {1, 3}, {1, 4}, {2, 5}, {1, 6}}
	endsRight := func(room, unresolved, batchSize int) bool {
		w := newWorld(room)
		w.send(noSender, batchSize, history...)
		for i, m := range history {
			if unresolved>>i&1 == 1 {
				w.leaveUnresolved(m)
			}
		}
		for range 2 {
			w.send(noSender, batchSize, history...)
			if !maps.Equal(lastValues(w.log), lastValues(history)) {
				return false
			}
		}
		return true
	}
	if endsRight(0, 1, 1) {
		t.Error("the control has no wrong last value")
	}
	for unresolved := range 1 << len(history) {
		for batchSize := 1; batchSize <= len(history); batchSize++ {
			if !endsRight(100, unresolved, batchSize) {
				t.Errorf("unresolved %06b, batches of %d: a row ends wrong", unresolved, batchSize)
			}
		}
	}
}

func TestRepeatsAfterAnUnresolvedRecord(t *testing.T) {
	unresolved, newer, otherRow, fresh := message{1, 2}, message{1, 3}, message{2, 4}, message{1, 5}
	w := newWorld(100)
	w.send(noSender, 1, unresolved, newer, otherRow)
	w.leaveUnresolved(unresolved)
	for _, step := range []struct {
		name    string
		message message
		written int
	}{
		{"its retry", unresolved, 1},
		{"its next retry", unresolved, 0},
		{"another record key", otherRow, 0},
		{"a newer value", newer, 1},
		{"its next retry", newer, 0},
		{"a value with a new id", fresh, 1},
		{"its repeat", fresh, 0},
	} {
		if written := w.send(noSender, 1, step.message); written != step.written {
			t.Errorf("%s is written %d times, want %d", step.name, written, step.written)
		}
	}
}

// A batch learns only in one of its turns that a record is unresolved.
func TestFindAfterUnresolved(t *testing.T) {
	batch := []message{{1, 1}, {1, 2}, {2, 3}, {1, 4}}
	w := newWorld(100)
	w.send(noSender, len(batch), batch...)
	first := w.memory.FindRepeats(w.batchOf(noSender, batch))
	w.leaveUnresolved(batch[1])
	again := w.memory.FindAfterUnresolved(first, w.batchOf(noSender, batch)).Again
	if len(again) != 1 || again[0].Index != 3 {
		t.Errorf("stored again: %v, want only the last record", again)
	}
}
