package keyed

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
)

// The released names reach the table, and its results come back in the released fields.
func TestReleasedNames(t *testing.T) {
	k, err := New(Config{Rules: []Rule{}, Window: time.Hour, Bytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	first := &Batch{Rule: &Rule{}, Records: []keys.Record{{Key: keys.Key{1}}}}
	second := &Batch{Rule: &Rule{}, Records: []keys.Record{{Key: keys.Key{2}}, {Key: keys.Key{1}}}}
	k.Look([]*Batch{first, second})
	if !k.SubmitUnknown(first, nil) || k.Stats().Pending != 1 {
		t.Fatalf("a new key is not claimed: %+v", first.Verdict)
	}
	k.Acknowledged(first, 7)
	if k.SubmitUnknown(second, nil) || k.Stats().Pending != 0 {
		t.Fatalf("a batch with a known key is decided: %+v", second.Verdict)
	}
	if v := k.Submit(second, nil); len(v.Write) != 1 || v.Write[0] != 0 {
		t.Errorf("the records %v are written, want only the first", v.Write)
	}
}
