package journal

import (
	"os"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/test/kit/dice"
)

// noted is a table whose ids are noted in a directory.
type noted struct {
	table  *ids.Table
	stored *ids.Memory
	log    *IDs
	slots  int64
}

func openIDs(t *testing.T, dir string, room int) *noted {
	t.Helper()
	n := &noted{stored: ids.NewMemory(room, time.Now().UnixMilli())}
	n.table = ids.NewTableIn(n.stored)
	var err error
	if n.log, err = OpenIDs(Config{Dir: dir, Log: zap.NewNop()}, n.table, n.stored); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.log.Close() })
	return n
}

// claim claims new ids, and store records that they are stored.
func (n *noted) claim(values ...uint64) (ids.Verdict, []ids.Record) {
	var batch []ids.Record
	for _, v := range values {
		batch = append(batch, ids.Record{ID: ids.ID{v * 0x9e3779b97f4a7c15, v}, Fingerprint: v})
	}
	n.slots++
	v := n.table.Submit(batch, ids.Slot{Partition: 3, ProducerID: n.slots, Epoch: 1, First: 5, From: 7})
	if v.Claim != nil && v.Claim.Slot.ProducerID == n.slots {
		v.Claim.At = time.Now().UnixMilli()
		n.log.Claimed(v.Claim)
	}
	return v, batch
}

func (n *noted) store(offset int64, values ...uint64) {
	v, batch := n.claim(values...)
	n.stored.SetTime(time.Now().UnixMilli())
	n.table.Acknowledged(&v, batch, offset)
	n.log.Settled(v.Claim)
}

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return to
}

// After a kill, all ids are as they were: stored at their offsets, or pending in their slots.
// Old files are removed, so the directory stays small.
func TestIDsAreRestored(t *testing.T) {
	const room = 2000
	dir := t.TempDir()
	n := openIDs(t, dir, room)
	n.log.maxFileBytes = 20_000
	pending, _ := n.claim(1, 2)
	for i := range uint64(5000) {
		n.store(int64(i*2), 100+2*i, 101+2*i)
		if i%1000 == 999 {
			dir = copyOf(t, dir)
			n = openIDs(t, dir, room)
			n.log.maxFileBytes, n.slots = 20_000, int64(i*10)
		}
	}
	if n.stored.Len() != room || n.table.Pending() != 2 {
		t.Errorf("%d stored keys, %d pending", n.stored.Len(), n.table.Pending())
	}
	v, _ := n.claim(2)
	if v.Claim == nil || v.Claim.Slot != pending.Claim.Slot || len(v.Claim.Records()) != 2 || v.Claim.At != pending.Claim.At {
		t.Errorf("the pending keys are in %+v, want %+v", v.Claim, pending.Claim)
	}
	v, _ = n.claim(100+2*4000, 101+2*4000)
	if at := v.Offset(3, -1); v.Claim != nil || at != 8000 {
		t.Errorf("a stored key: %+v at %d", v.Claim, at)
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) > 14 {
		t.Errorf("%d files, %v", len(files), err)
	}
}

// A kill can cut off the last file anywhere. What was noted before is read.
func TestCutOffIDs(t *testing.T) {
	dir := t.TempDir()
	n := openIDs(t, dir, 100)
	n.store(4, 1, 2)
	name := fileName(dir, n.log.number)
	before, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	n.store(6, 3, 4)
	after, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	random := dice.New(t)
	for range 20 {
		cut := copyOf(t, dir)
		size := before.Size() + int64(random.Roll(int(after.Size()-before.Size())))
		if err := os.Truncate(fileName(cut, n.log.number), size); err != nil {
			t.Fatal(err)
		}
		again := openIDs(t, cut, 100)
		if again.stored.Len() != 2 || again.table.Pending() != 0 && again.table.Pending() != 2 {
			t.Errorf("cut at %d of %d: %d stored keys, %d pending", size, after.Size(), again.stored.Len(), again.table.Pending())
		}
	}
}

// A producer id's first batches for two new topics differ only in the topic. After a kill, the
// ids of both are still pending.
func TestIDsOfTwoTopics(t *testing.T) {
	dir := t.TempDir()
	n := openIDs(t, dir, 100)
	for topic := range byte(2) {
		batch := []ids.Record{{ID: ids.ID{uint64(topic), 1}}}
		v := n.table.Submit(batch, ids.Slot{Topic: [16]byte{topic}, ProducerID: 7})
		n.log.Claimed(v.Claim)
	}
	if again := openIDs(t, copyOf(t, dir), 100); again.table.Pending() != 2 {
		t.Errorf("%d keys are pending", again.table.Pending())
	}
}

// More ids are pending than fit into a file. That does not make each write begin a new one.
func TestManyPendingIDs(t *testing.T) {
	n := openIDs(t, t.TempDir(), 100)
	n.log.maxFileBytes = 1000
	for i := range uint64(1000) {
		n.claim(i + 1)
	}
	if n.log.number > 20 {
		t.Errorf("%d files were begun", n.log.number)
	}
}

// Ids that were read from a topic are restored like others.
func TestLearntIDs(t *testing.T) {
	dir := t.TempDir()
	n := openIDs(t, dir, 5000)
	var all []ids.Stored
	since := time.Now().Add(-time.Hour).UnixMilli()
	for i := range int64(3000) {
		all = append(all, ids.Stored{ID: ids.ID{uint64(i), 1}, Partition: 7, Offset: i, At: since + i*10})
	}
	n.stored.SetCompleteSince(since)
	n.log.Learnt([16]byte{1}, all)
	n = openIDs(t, copyOf(t, dir), 5000)
	if n.stored.Len() != len(all) || n.stored.CompleteSince() != since {
		t.Errorf("%d keys, whole since %d, want %d", n.stored.Len(), n.stored.CompleteSince(), since)
	}
	for _, s := range all {
		if at, ok := n.stored.Find(s.ID); !ok || at != s.Place {
			t.Fatalf("%v is at %v, %v", s, at, ok)
		}
	}
}

// Ids that could not be written are missing after a restart. The window must show that.
func TestWindowBeginsAfterAFailure(t *testing.T) {
	dir := t.TempDir()
	n := openIDs(t, dir, 5000)
	n.stored.SetCompleteSince(1)
	n.store(0, 1)
	n.log.file.Close()
	failed := time.Now().UnixMilli()
	n.store(1, 2)
	if n.log.Errors() == 0 {
		t.Fatal("no error")
	}
	if whole := openIDs(t, copyOf(t, dir), 5000).stored.CompleteSince(); whole < failed {
		t.Errorf("all keys count as known since %d, but writing failed at %d", whole, failed)
	}
}

// No new file can be written, as on a full disk. Oncegate starts all the same, knows its ids, and
// removes the files that it no longer needs.
func TestIDsAreRestoredOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	n := openIDs(t, dir, 5000)
	for i := range uint64(3) {
		n.store(int64(i), i+1)
		if err := n.log.begin(); err != nil {
			t.Fatal(err)
		}
	}
	dir = copyOf(t, dir)
	if err := os.Mkdir(fileName(dir, n.log.number+1)+".new", 0o700); err != nil {
		t.Fatal(err)
	}
	again := openIDs(t, dir, 2)
	if again.stored.Len() != 2 || again.log.Errors() != 1 {
		t.Errorf("%d keys are known after %d errors, want 2 and 1", again.stored.Len(), again.log.Errors())
	}
	if _, err := os.Stat(fileName(dir, 1)); err == nil {
		t.Error("the file of the forgotten key is still there")
	}
}
