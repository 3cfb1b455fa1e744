package idtable

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/store/journal"
)

// Two batches were stored in the same second, and the next one after a long pause. A restart does
// not bring back the ids whose window is over. Equal messages are new ones by now.
func TestOldIDsStayForgotten(t *testing.T) {
	cfg := Config{Rules: []Rule{}, Window: time.Hour, Bytes: 1 << 20, Journal: journal.Config{Dir: t.TempDir(), Log: zap.NewNop()}}
	table, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	old := time.Now().Add(-2 * cfg.Window).UnixMilli()
	all := []ids.Stored{{ID: ids.ID{1}, At: old}, {ID: ids.ID{2}, Partition: 1, At: old}, {ID: ids.ID{3}, At: time.Now().UnixMilli()}}
	table.enforced.Meet([16]byte{}, "", cfg.Window.Milliseconds())
	for i := range all {
		table.journal.Learnt([16]byte{}, all[i:i+1])
	}
	table.Close()
	if table, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	atOnce := table.enforced.Len()
	table.Sweep(time.Now(), 0, 0)
	if later := table.enforced.Len(); atOnce != 1 || later != 1 {
		t.Errorf("%d keys at once and %d after a sweep, want 1", atOnce, later)
	}
}

// A batch with a known id needs a question about its topic first. Nothing of it is claimed until then.
func TestSubmitIfNoneStored(t *testing.T) {
	table, err := New(Config{Rules: []Rule{}, Window: time.Hour, Bytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	first := &Batch{Rule: &Rule{}, Records: []ids.Record{{ID: ids.ID{1}}}}
	second := &Batch{Rule: &Rule{}, Records: []ids.Record{{ID: ids.ID{2}}, {ID: ids.ID{1}}}}
	table.Lookups.LookUp(t.Context(), []*Batch{first, second}, nil)
	if !table.SubmitIfNoneStored(first, nil) || table.Stats().Pending != 1 {
		t.Fatalf("a new key is not claimed: %+v", first.Verdict)
	}
	table.SettleStored(first, 7)
	if table.SubmitIfNoneStored(second, nil) || table.Stats().Pending != 0 {
		t.Fatalf("a batch with a known key is decided: %+v", second.Verdict)
	}
	table.SubmitIfCompared(second, nil)
	if v := second.Verdict; len(v.Write) != 1 || v.Write[0] != 0 {
		t.Errorf("the records %v are written, want only the first", v.Write)
	}
}
