package recent

import "testing"

func TestKeepsTheNewestEntries(t *testing.T) {
	m := Map[int, int]{Min: 10}
	for i := range 100 {
		m.Put(i, -i)
		for old := range i + 1 {
			value, ok := m.Get(old)
			if age := i - old; age < 10 && (!ok || value != -old) || age >= 20 && ok {
				t.Fatalf("after %d entries, entry %d is %d, %v", i+1, old, value, ok)
			}
		}
	}
}

func TestDeletedEntryDoesNotComeBack(t *testing.T) {
	m := Map[string, int]{Min: 1}
	m.Put("a", 1)
	m.Put("a", 2)
	if value, _ := m.Get("a"); value != 2 {
		t.Errorf("got %d, want the newer value", value)
	}
	m.Delete("a")
	if m.Has("a") {
		t.Error("the entry is still there")
	}
}
