package ids

import "testing"

// Three ids are stored, and one is pending in another slot. The caller has the second and third record stored again.
func TestSharedTableForgetsNoID(t *testing.T) {
	batch := []Record{{ID: ID{1, 1}, Fingerprint: 1}, {ID: ID{2, 2}, Fingerprint: 2}, {ID: ID{3, 3}, Fingerprint: 3}, {ID: ID{4, 4}, Fingerprint: 4}}
	held := []Held{{Stored: true}, {Stored: true}, {Stored: true}, {Slot: Slot{ProducerID: 1}}}
	newSlot := Slot{ProducerID: 2}
	table, _ := Shared(batch, held, newSlot)
	batch[1].ID, batch[2].ID = ID{}, ID{}
	v := table.Submit(batch, newSlot)
	table.Acknowledged(&v, batch, 10)
	for i, r := range batch[:3] {
		if _, isStored := table.Place(r.ID); !isStored {
			t.Errorf("record %d does not count as stored", i)
		}
	}
}
