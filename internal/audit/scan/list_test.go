package scan

import (
	"fmt"
	"strings"
	"testing"
)

// Each record of a batch that is stored again is listed with its own first copy. Late ones are no duplicates.
func TestListBySequence(t *testing.T) {
	t.Parallel()
	for log, want := range map[string]string{
		"1/0 0-1, 1/0 0-1":          "2<0 3<1",
		"1/0 0-1, 1/0 2-3, 1/0 1-4": "4<1 5<2 6<3",
		"1/0 0-0, 1/0 2-2, 1/0 0-2": "2<0 4<1",
		"1/0 0-0, 1/0 0-0, 1/0 0-0": "1<0 2<0",
	} {
		list := &listing{places: newDuplicateSpill(inDir(t.TempDir()), 64), spans: make(map[int32][2]int64)} // one fits into memory
		s := &sequenceCheck{found: newFindings(0), list: list, whole: map[int32]bool{0: true}, newer: noOffset}
		s.found.check(DuplicateBySequence, Gap, OrderBreak)
		for _, m := range parseLog(t, log) {
			s.add(&m)
		}
		var got []string
		for d, err := range list.places.sorted() {
			if err != nil || d.Kind != DuplicateBySequence {
				t.Fatal(d, err)
			}
			got = append(got, fmt.Sprint(d.Place.Offset, "<", d.First.Offset))
		}
		if strings.Join(got, " ") != want || s.found.counts[DuplicateBySequence].Records != int64(len(got)) {
			t.Errorf("%s: got %v, want %s", log, got, want)
		}
		if err := list.places.close(); err != nil {
			t.Error(err)
		}
	}
}
