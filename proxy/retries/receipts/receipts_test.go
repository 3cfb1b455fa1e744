package receipts

import (
	"os"
	"runtime"
	"slices"
	"testing"
	"time"
	"weak"

	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/store/journal"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A copy that was only open between two sweeps is freed.
func TestEndedCopyGivesMemoryBack(t *testing.T) {
	r := New(Config{Memory: 1 << 20, Log: zap.NewNop()})
	var ended weak.Pointer[stamp.Copy]
	r.change(func(t *stamp.Table) {
		c := t.Open(stamp.Place{}, stamp.Slot{}, stamp.Unknown, unknownOffset, 0)
		t.Close(c)
		ended = weak.Make(c)
	})
	r.Sweep(time.Now())
	runtime.GC()
	if ended.Value() != nil {
		t.Error("the copy is still in memory")
	}
	runtime.KeepAlive(r)
}

var place = stamp.Place{Client: "0123456789abcdef", Topic: 1}

// process is Receipts with a journal.
type process struct {
	*Table
	dir string
}

func start(t *testing.T, dir string) process {
	t.Helper()
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	r := New(Config{TTL: time.Hour, Memory: 1 << 20, Journal: j, Log: zap.NewNop()})
	r.Recover(func(Topic) uint32 { return place.Topic })
	return process{r, dir}
}

// next returns the process that would follow if this one were killed now.
func (p process) next(t *testing.T) process {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(p.dir)); err != nil {
		t.Fatal(err)
	}
	return start(t, dir)
}

// retry submits a batch of one record.
func (p process) retry(sum uint64) *Batch {
	v, _ := p.Submit(stamp.Question{Place: place, Records: []stamp.Record{{Sum: sum}}, Sure: true})
	return &Batch{Claims: v.Claims}
}

// The records of a stored batch come again one by one, in any order, and two of them are equal. At
// each step, exactly those records pay after a kill whose success can't have reached the client.
func TestEachRecordPaysOnceAcrossKills(t *testing.T) {
	p := start(t, t.TempDir())
	u, _ := p.Missed(&Batch{
		Place: place, Sent: true, State: stamp.Stored, Offset: 10,
		Records: []stamp.Record{{Sum: 1}, {Sum: 1}, {Sum: 2}},
	})
	p.Read(u, nil)
	pay := func(step string, want ...int64) {
		t.Helper()
		next := p.next(t).next(t)
		var got []int64
		for _, sum := range []uint64{1, 1, 1, 2, 2} {
			if b := next.retry(sum); b.Claims != nil {
				got = append(got, b.Claims[0].Offset())
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the offsets %v pay, want %v", step, got, want)
		}
	}
	first, last := p.retry(1), p.retry(2)
	pay("two are claimed", 10, 11, 12)
	p.BeforeDelivery(last)
	pay("one success is being written", 10, 11)
	p.Delivered(last)
	pay("it has arrived", 10, 11)
	p.BeforeDelivery(first)
	pay("another one is being written", 11)
	p.Missed(first)
	pay("it has not arrived", 10, 11)
	p.BeforeDelivery(p.retry(1))
	p.BeforeDelivery(p.retry(1))
	pay("all are answered")
}

// One of two equal records has paid before a kill. The next process finds the batch in the log. The
// other record must keep its own offset.
func TestEqualRecordsKeepTheirOffsets(t *testing.T) {
	p, both := start(t, t.TempDir()), []stamp.Record{{Sum: 1}, {Sum: 1}}
	u, _ := p.Missed(&Batch{Place: place, Sent: true, State: stamp.Stored, Offset: 10, Records: both})
	p.Read(u, nil)
	p.BeforeDelivery(p.retry(1))
	p = p.next(t)
	second := p.retry(1).Claims[0]
	p.change(func(t *stamp.Table) { t.Find(second.Copy, both, 10) })
	if second.Offset() != 11 {
		t.Errorf("offset %d, want 11", second.Offset())
	}
}

// k=1 is on its way when k=2 is acknowledged. After a kill, nobody checks which one is last in the
// log. So k=1 must not pay for a success.
func TestOvertakenValuePaysNothingAfterAKill(t *testing.T) {
	p := start(t, t.TempDir())
	u, _ := p.Missed(&Batch{Place: place, Sent: true, Records: []stamp.Record{{Sum: 1, Key: 9}}})
	p.Read(u, nil)
	if p.next(t).retry(1).Claims == nil {
		t.Error("k=1 does not pay, although there is no newer value")
	}
	p.Acknowledge(place, []stamp.Record{{Sum: 2, Key: 9}}, 5)
	if p.next(t).retry(1).Claims != nil {
		t.Error("k=1 pays, although it may lie before k=2")
	}
}

// A client gives up while the journal is nearly full. Its digests don't keep all that memory.
func TestDigestsKeepLittleMemory(t *testing.T) {
	p := start(t, t.TempDir())
	requests := p.cfg.Journal.Chunk(900 << 10)
	u, _ := p.Missed(&Batch{Place: place, Sent: true, State: stamp.Stored, Records: []stamp.Record{{Sum: 1}, {Sum: 2}}})
	p.Read(u, nil)
	p.BeforeDelivery(p.retry(1))
	requests.Release()
	p.Trim()
	p.Trim()
	if size := p.cfg.Journal.Size(); size > 100<<10 {
		t.Errorf("the journal takes %d bytes", size)
	}
	if next := p.next(t); next.retry(1).Claims != nil || next.retry(2).Claims == nil {
		t.Error("after a kill, only the second record must pay")
	}
}
