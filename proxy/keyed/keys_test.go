package keyed

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/journal"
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
	all := []keys.Stored{{Key: keys.Key{1}, At: old}, {Key: keys.Key{2}, Place: keys.Place{Partition: 1}, At: old}, {Key: keys.Key{3}, At: time.Now().UnixMilli()}}
	k.known.Meet([16]byte{}, "", cfg.Window.Milliseconds())
	for _, s := range all {
		k.known.SetTime(s.At)
		k.known.Add([16]byte{}, s.Key, s.Place)
	}
	if err := k.log.Refill(); err != nil {
		t.Fatal(err)
	}
	k.Close()
	if k, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	atOnce := k.known.Len()
	k.Sweep(time.Now(), 0, 0)
	if later := k.known.Len(); atOnce != 1 || later != 1 {
		t.Errorf("%d keys at once and %d after a sweep, want 1", atOnce, later)
	}
}
