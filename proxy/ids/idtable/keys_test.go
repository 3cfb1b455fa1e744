package idtable

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/store/journal"
)

// Two batches were stored in the same second, and the next one after a long pause. A restart does
// not bring back the keys whose window is over. Equal messages are new ones by now.
func TestOldKeysStayForgotten(t *testing.T) {
	cfg := Config{Rules: []Rule{}, Window: time.Hour, Bytes: 1 << 20, Journal: journal.Config{Dir: t.TempDir(), Log: zap.NewNop()}}
	k, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	old := time.Now().Add(-2 * cfg.Window).UnixMilli()
	all := []keys.Stored{{Key: keys.Key{1}, At: old}, {Key: keys.Key{2}, Partition: 1, At: old}, {Key: keys.Key{3}, At: time.Now().UnixMilli()}}
	k.enforced.Meet([16]byte{}, "", cfg.Window.Milliseconds())
	for i := range all {
		k.journal.Learnt([16]byte{}, all[i:i+1])
	}
	k.Close()
	if k, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	atOnce := k.enforced.Len()
	k.Sweep(time.Now(), 0, 0)
	if later := k.enforced.Len(); atOnce != 1 || later != 1 {
		t.Errorf("%d keys at once and %d after a sweep, want 1", atOnce, later)
	}
}

// A batch with a known key needs a question about its topic first. Nothing of it is claimed until then.
func TestSubmitIfNoneStored(t *testing.T) {
	k, err := New(Config{Rules: []Rule{}, Window: time.Hour, Bytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	first := &Batch{Rule: &Rule{}, Records: []keys.Record{{Key: keys.Key{1}}}}
	second := &Batch{Rule: &Rule{}, Records: []keys.Record{{Key: keys.Key{2}}, {Key: keys.Key{1}}}}
	k.store.Prepare(t.Context(), []*Batch{first, second}, nil)
	if !k.SubmitIfNoneStored(first, nil) || k.Stats().Pending != 1 {
		t.Fatalf("a new key is not claimed: %+v", first.Verdict)
	}
	k.NoteIDsStored(first, 7)
	if k.SubmitIfNoneStored(second, nil) || k.Stats().Pending != 0 {
		t.Fatalf("a batch with a known key is decided: %+v", second.Verdict)
	}
	k.SubmitIfCompared(second, nil)
	if v := second.Verdict; len(v.Write) != 1 || v.Write[0] != 0 {
		t.Errorf("the records %v are written, want only the first", v.Write)
	}
}
