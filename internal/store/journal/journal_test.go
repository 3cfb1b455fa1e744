package journal

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"pgregory.net/rapid"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/test/kit/batches"
)

func configOf(dir string, log *zap.Logger) Config {
	return Config{Dir: dir, Size: 4 << 20, Log: log}
}

func open(t testing.TB, dir string) (*Journal, *observer.ObservedLogs) {
	t.Helper()
	core, logs := observer.New(zap.InfoLevel)
	j, err := Open(configOf(dir, zap.New(core)))
	if err != nil {
		t.Fatal(err)
	}
	return j, logs
}

// killed returns a new journal that finds what the old one has left. The memory of a killed
// process stays in the file, and so does that of a closed journal.
func killed(t testing.TB, j *Journal) (*Journal, *observer.ObservedLogs) {
	t.Helper()
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	return open(t, j.cfg.Dir)
}

func batchOf(id int) Batch {
	return Batch{
		At: time.Now().UnixMilli(), Client: [16]byte{7}, Topic: [252]byte{'t'}, TopicID: [16]byte{1, 2}, Partition: 3,
		Slot: stamp.Slot{ProducerID: 4000, Epoch: 5, First: int32(id)},
	}
}

// model is a note, and what the next process must find.
type model struct {
	note  *Note
	want  Batch
	bytes []byte
	send  bool
	// Once it is missed:
	records []stamp.Record
	open    []bool
	offset  int64 // 0 if it is not stored
}

// differs reports whether the note says something else.
func (m *model) differs() bool {
	n := m.note
	if offset, stored := n.Stored(); n.Batch != m.want || n.Sends() != m.send || stored != (m.offset != 0) || offset != m.offset {
		return true
	}
	if m.records == nil {
		return !n.InFlight() || !bytes.Equal(n.Bytes(), m.bytes)
	}
	for i, open := range m.open {
		if (n.Receipt(i) == ReceiptOpen) != open {
			return true
		}
	}
	return n.InFlight() || !slices.Equal(n.Records(), m.records)
}

// sealed returns a batch with the right checksum, which is filled with so many bytes.
func sealed(fill byte, size int) []byte {
	return batches.Encode(kmsg.RecordBatch{}, 1, bytes.Repeat([]byte{fill}, size))
}

// readInto returns a chunk that holds a batch between other bytes.
func readInto(j *Journal, batch []byte) (*frame.Chunk, []byte) {
	c := j.Chunk(len(batch) + 10)
	if c == nil {
		return nil, nil
	}
	n := copy(c.Bytes()[5:], batch)
	return c, c.Bytes()[5:][:n]
}

// After any history, the next process finds exactly the notes that were not removed, in their
// order and with their last state. Nobody else has written to their memory.
func TestKillLosesNothing(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		dir, err := os.MkdirTemp(t.TempDir(), "")
		if err != nil {
			rt.Fatal(err)
		}
		j, _ := open(t, dir)
		var all []*model
		for id := range rapid.IntRange(1, 60).Draw(rt, "steps") {
			var m *model
			if len(all) > 0 {
				m = all[rapid.IntRange(0, len(all)-1).Draw(rt, "which")]
			}
			switch what := rapid.IntRange(0, 8).Draw(rt, "what"); {
			case m == nil || what <= 2 && len(all) < 12: // a request with two batches
				one := sealed(byte(id), rapid.SampledFrom([]int{10, 3000, 100_000}).Draw(rt, "size"))
				chunk, b := readInto(j, bytes.Repeat(one, 2))
				if chunk == nil {
					rt.Fatal("no room")
				}
				for _, part := range [][]byte{b[:len(one)], b[len(one):], one} { // the last one is not in the file
					of := batchOf(id)
					all = append(all, &model{note: j.Sent(&of, id%2 == 0, part, chunk), want: of, bytes: one, send: id%2 == 0})
				}
				chunk.Release()
			case what <= 3:
				m.note.Remove()
				all = slices.DeleteFunc(all, func(one *model) bool { return one == m })
			case what == 4 && m.records == nil:
				m.records, m.open = []stamp.Record{{Sum: uint64(id), Key: 2, Time: -1}, {Sum: 9}}, []bool{true, true}
				m.note, m.send, m.offset = j.Missed(&m.want, m.records, m.note), false, 0
			case what == 4:
				m.open[id%2] = !m.open[id%2]
				m.note.SetReceipt(id%2, map[bool]Receipt{true: ReceiptOpen, false: ReceiptUsed}[m.open[id%2]])
			case what == 8:
				m.offset = int64(id)
				m.note.SetStored(m.offset)
			case what == 5:
				m.send = false
				m.note.LeaveToClient()
			case what == 6:
				m.note = m.note.Move()
				j.Trim()
			case what == 7:
				next, logs := killed(t, j)
				if logs.Len() > 0 || len(next.Left) != len(all) {
					rt.Fatalf("%d notes are left, want %d; logged %v", len(next.Left), len(all), logs.All())
				}
				for i, n := range next.Left {
					all[i].note = n
				}
				j = next
			}
			for _, m := range all {
				if m.differs() {
					rt.Fatalf("%+v\nwant\n%+v", m.note.note, m)
				}
			}
			if n := j.Pending(); n != int64(len(all)) {
				rt.Fatalf("%d are pending, want %d", n, len(all))
			}
		}
		if err := j.Close(); err != nil {
			rt.Fatal(err)
		}
	})
}

// written makes a journal with n batches, and returns its file.
func written(t testing.TB, n int) (dir, file string) {
	dir = t.TempDir()
	j, _ := open(t, dir)
	for id := range n {
		chunk, b := readInto(j, sealed(1, 10))
		of := batchOf(id)
		j.Sent(&of, true, b, chunk)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	return dir, j.memory.file.Name()
}

// overwrite changes some bytes of a file.
func overwrite(t testing.TB, file string, at int64, b []byte) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

// A note that has changed on the disk is found and reported. It may have said that a client has its
// success, so no other one is used, either.
func TestDamage(t *testing.T) {
	for name, at := range map[string]int{"a note": noteAt(3) + 60, "its state": noteAt(3), "the header": 0, "the number of notes": 24} {
		t.Run(name, func(t *testing.T) {
			dir, file := written(t, 300)
			overwrite(t, file, int64(at), []byte{0xff, 0xff})
			j, logs := open(t, dir)
			defer j.Close()
			if len(j.Left) != 0 || logs.FilterMessageSnippet("damaged").FilterLevelExact(zap.ErrorLevel).Len() != 1 {
				t.Errorf("%d notes are left; logged %v", len(j.Left), logs.All())
			}
		})
	}
}

// Damaged data is found, too. A client may send a damaged batch, so that costs only its own note.
func TestDamagedData(t *testing.T) {
	j, _ := open(t, t.TempDir())
	j.Missed(&Batch{}, []stamp.Record{{Sum: 1}}, nil)
	j.Sent(&Batch{}, true, sealed(1, 10), nil).Bytes()[65]++
	j, logs := killed(t, j)
	if len(j.Left) != 1 || j.Left[0].InFlight() || logs.FilterMessageSnippet("wrong checksum").Len() != 1 {
		t.Fatalf("a batch: %d notes are left; logged %v", len(j.Left), logs.All())
	}
	j.Left[0].Bytes()[0]++
	j, logs = killed(t, j)
	defer j.Close()
	if len(j.Left) != 0 || logs.FilterMessageSnippet("damaged").Len() != 1 {
		t.Errorf("a digest: %d notes are left; logged %v", len(j.Left), logs.All())
	}
}

// The process is killed after it has made a batch's second note, and before it has removed the
// first. If both were used, one copy would pay for two successes.
func TestKilledWithTwoNotesOfABatch(t *testing.T) {
	j, _ := open(t, t.TempDir())
	sent := j.Sent(&Batch{}, false, sealed(1, 10), nil)
	sent.chunk.Retain()
	j.Missed(&Batch{}, []stamp.Record{{Sum: 1}}, sent)
	sent.state.Store(stateWait)
	j, logs := killed(t, j)
	defer j.Close()
	if len(j.Left) != 1 || j.Pending() != 1 || logs.Len() > 0 {
		t.Errorf("%d notes are left, and %d pending; logged %v", len(j.Left), j.Pending(), logs.All())
	}
}

// The process is killed while it gives room back, so the file is short. The next one has all the room.
func TestKilledWhileGivingRoomBack(t *testing.T) {
	dir, file := written(t, 1)
	if err := os.Truncate(file, 1<<20); err != nil {
		t.Fatal(err)
	}
	j, _ := open(t, dir)
	defer j.Close()
	if c := j.Chunk(3 << 20); len(j.Left) != 1 || c == nil {
		t.Errorf("%d notes are left; there is room: %t", len(j.Left), c != nil)
	}
}

// After Close, the file holds no message that was answered.
func TestCloseErases(t *testing.T) {
	j, _ := open(t, t.TempDir())
	batch := sealed('x', 10)
	j.Missed(&Batch{}, []stamp.Record{{Sum: 1}}, j.Sent(&Batch{}, true, batch, nil))
	j.Close()
	if all, err := os.ReadFile(j.memory.file.Name()); err != nil || bytes.Contains(all, batch) {
		t.Errorf("the file still holds the batch (%v)", err)
	}
}

// The structs lie in the file as the comment on version says.
func TestLayout(t *testing.T) {
	var n note
	got := []uintptr{unsafe.Offsetof(n.order), unsafe.Offsetof(n.At), unsafe.Offsetof(n.Partition), unsafe.Offsetof(n.Topic), unsafe.Sizeof(n)}
	if want := []uintptr{24, 56, 80, 116, 376}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// Whatever is in the file, reading it ends, and does not panic.
func FuzzDecode(f *testing.F) {
	dir, file := written(f, 3)
	whole, err := os.ReadFile(file)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(0, []byte{1})
	f.Add(headerBytes+8, []byte{1, 2, 3})
	f.Fuzz(func(t *testing.T, at int, b []byte) {
		if at < 0 || at+len(b) > len(whole) {
			return
		}
		if err := os.WriteFile(file, whole, 0o600); err != nil {
			t.Fatal(err)
		}
		overwrite(t, file, int64(at), b)
		if j, err := Open(configOf(dir, zap.NewNop())); err == nil {
			j.Close()
		}
	})
}

// After a restart of the machine, the disk may have an older state than the memory had.
func TestRestartOfTheMachine(t *testing.T) {
	dir, file := written(t, 3)
	overwrite(t, file, int64(unsafe.Offsetof(header{}.boot)), []byte("another"))
	j, logs := open(t, dir)
	defer j.Close()
	if len(j.Left) != 0 || logs.FilterMessageSnippet("the machine was restarted").Len() != 1 {
		t.Errorf("%d notes are left; logged %v", len(j.Left), logs.All())
	}
}

func TestOneProcessAtATime(t *testing.T) {
	dir := t.TempDir()
	j, _ := open(t, dir)
	if _, err := Open(configOf(dir, zap.NewNop())); err == nil || !strings.Contains(err.Error(), "another Oncegate uses") {
		t.Errorf("error %v", err)
	}
	next, _ := killed(t, j)
	next.Close()
}

// Somebody takes the other files for the remains of a killed process, and removes them. A second
// process must stay out all the same: it would erase the requests of the first.
func TestOneProcessWithoutOtherFiles(t *testing.T) {
	dir := t.TempDir()
	j, _ := open(t, dir)
	defer j.Close()
	_, request := readInto(j, []byte("request"))
	others, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, name := range others {
		if name != j.memory.file.Name() {
			os.Remove(name)
		}
	}
	if _, err := Open(configOf(dir, zap.NewNop())); err == nil || string(request) != "request" {
		t.Errorf("error %v; the first process has %q", err, request)
	}
}

// If all room is used, there is no memory and an error is logged. Memory that was given back can be
// used again, in pieces of any size.
func TestFull(t *testing.T) {
	j, logs := open(t, t.TempDir())
	defer j.Close()
	for _, size := range []int{4 << 10, 1 << 20, 100 << 10, 4 << 20} {
		var all []*frame.Chunk
		for c := j.Chunk(size); c != nil; c = j.Chunk(size) {
			all = append(all, c)
		}
		if len(all) != 4<<20/size {
			t.Errorf("%d chunks of %d bytes", len(all), size)
		}
		if j.Sent(&Batch{}, true, make([]byte, size), nil) != nil || logs.FilterMessageSnippet("can't be written").Len() == 0 {
			t.Errorf("logged %v", logs.TakeAll())
		}
		for _, first := range []int{0, 1} {
			for i := first; i < len(all); i += 2 {
				all[i].Release()
			}
		}
	}
}

func BenchmarkNote(b *testing.B) {
	j, _ := open(b, b.TempDir())
	defer j.Close()
	of := batchOf(20)
	b.ReportAllocs()
	for b.Loop() {
		chunk, bytes := readInto(j, []byte("batch"))
		n := j.Sent(&of, true, bytes, chunk)
		chunk.Release()
		n.Remove()
	}
}
