package roster

import (
	"testing"
	"time"
)

// Clients can invent any number of names. Those that are listed are still counted.
func TestLinesAreLimited(t *testing.T) {
	all := make(Lines)
	for i := range int32(MaxLines + 1) {
		all.Add(Line{Partition: i}, Entry{InFlight: 1})
	}
	all.Add(Line{Partition: 0}, Entry{InFlight: 1})
	if len(all) != MaxLines {
		t.Errorf("%d lines, want %d", len(all), MaxLines)
	}
	if n := all[Line{Partition: 0}].InFlight; n != 2 {
		t.Errorf("%d batches in flight, want 2", n)
	}
}

func TestDepartedClientsAreListedForSomeTime(t *testing.T) {
	var d Departed
	now := time.Unix(1_000_000, 0)
	old, recent := Anywhere(Owner{Name: "old"}, ByStamp), Anywhere(Owner{Name: "recent"}, ByStamp)
	d.Note(old, Entry{Used: now.Add(-time.Hour)})
	d.Note(recent, Entry{Stored: 1, InFlight: 1, Used: now})
	d.Note(recent, Entry{Stored: 1, Used: now.Add(-time.Hour)})
	got, want := d.Since(now.Add(-time.Minute)).Lines, Entry{Stored: 2, Used: now}
	if len(got) != 1 || got[recent] != want {
		t.Errorf("got %v, want only %v", got, want)
	}
}
