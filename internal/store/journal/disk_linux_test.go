package journal

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/test/kit/disk"
)

// onDisk returns how many bytes the journal's file takes on the disk.
func onDisk(t *testing.T, j *Journal) int64 {
	t.Helper()
	info, err := j.memory.file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return info.Sys().(*syscall.Stat_t).Blocks * 512
}

// Room on the disk that nobody uses any more is given back.
func TestRoomIsGivenBack(t *testing.T) {
	j, _ := open(t, t.TempDir())
	defer j.Close()
	var all []*frame.Chunk
	for _, size := range []int{500 << 10, 4 << 10, 100 << 10} {
		for range 5 {
			all = append(all, j.Chunk(size))
		}
	}
	full := onDisk(t, j)
	if full < 3<<20 || j.Size() < 3<<20 {
		t.Errorf("%d bytes are on the disk, and Size is %d", full, j.Size())
	}
	for _, c := range all {
		c.Release()
	}
	j.Trim() // they were used since the last call
	if n := onDisk(t, j); n < full-stepBytes {
		t.Errorf("%d of %d bytes are left at once", n, full)
	}
	if j.Trim(); onDisk(t, j) > full/10 || j.Size() > full/10 {
		t.Errorf("%d of %d bytes are still on the disk, and Size is %d", onDisk(t, j), full, j.Size())
	}
}

// On a full disk there is an error, and no batch is noted. Writing to memory for which the disk
// has no room would kill the process.
func TestFullDisk(t *testing.T) {
	if !disk.InOwnMounts(t) {
		return
	}
	dir := disk.Small(t, "size=2m").Dir
	j, logs := open(t, dir)
	defer j.Close()
	if logs.FilterMessageSnippet("too small").Len() != 1 {
		t.Errorf("no warning at the start: %v", logs.All())
	}
	for range 3 {
		var all []*frame.Chunk
		for len(all) < 1000 {
			c := j.Chunk(20 << 10)
			if c == nil {
				break
			}
			for i := range c.Bytes() {
				c.Bytes()[i] = 1
			}
			all = append(all, c)
		}
		if len(all) < 10 || len(all) == 1000 {
			t.Errorf("%d chunks on a disk of 2 MiB", len(all))
		}
		if j.Sent(&Batch{}, true, make([]byte, 20<<10), nil) != nil || logs.FilterMessageSnippet("can't be written").Len() == 0 {
			t.Errorf("logged %v", logs.All())
		}
		for _, c := range all {
			c.Release()
		}
		j.Trim()
		j.Trim()
	}
}

// The id of the machine's start is hidden, as with systemd's ProcSubset=pid. So the file may be
// from before a loss of power, and must not be used.
func TestUnknownStartOfTheMachine(t *testing.T) {
	if !disk.InOwnMounts(t) {
		return
	}
	disk.Mount(t, "/proc/sys/kernel/random", "")
	dir, _ := written(t, 3)
	j, logs := open(t, dir)
	defer j.Close()
	if len(j.Left) != 0 || logs.FilterMessageSnippet("can't tell whether the machine").Len() != 1 {
		t.Errorf("%d notes are left; logged %v", len(j.Left), logs.All())
	}
}

// startsWithoutRoom checks that a journal opens on a full disk, says so, and is used once there is room.
func startsWithoutRoom(t *testing.T, d *disk.Disk, dir string) {
	t.Helper()
	var j *Journal
	for range 2 { // the second start finds what the first has left
		if j != nil {
			if err := j.Close(); err != nil {
				t.Error(err)
			}
		}
		d.Fill()
		if _, err := Probe(configOf(dir, zap.NewNop())); !IsDiskFull(err) && j != nil {
			t.Errorf("the check's error is %v", err)
		}
		var logs *observer.ObservedLogs
		j, logs = open(t, dir)
		if j.Errors() != 1 || logs.FilterMessageSnippet("can't be written").Len() != 1 {
			t.Errorf("%d errors; logged %v", j.Errors(), logs.All())
		}
		d.Fill()
		if j.Trim(); j.Errors() != 2 {
			t.Errorf("%d errors after a time without batches", j.Errors())
		}
		if j.Chunk(100) != nil || j.Sent(&Batch{}, true, []byte("x"), nil) != nil || j.Missed(&Batch{}, make([]stamp.Record, 1), nil) != nil {
			t.Error("it has found room")
		}
		if j.Size() != 0 || j.Pending() != 0 || len(j.Left) != 0 {
			t.Errorf("%d bytes, %d notes, %d of them left", j.Size(), j.Pending(), len(j.Left))
		}
	}
	seed, b := j.Seed(), batchOf(1)
	d.Free()
	j.Missed(&b, make([]stamp.Record, 1), nil)
	if _, err := Open(j.cfg); err == nil {
		t.Error("the directory is not locked")
	}
	j, _ = killed(t, j)
	defer j.Close()
	if len(j.Left) != 1 || j.Left[0].Batch != b || j.Seed() != seed {
		t.Errorf("%d notes are left; the seed is %d, and was %d", len(j.Left), j.Seed(), seed)
	}
}

func TestStartOnAFullDisk(t *testing.T) {
	if !disk.InOwnMounts(t) {
		return
	}
	t.Run("the first", func(t *testing.T) {
		d := disk.Small(t, "size=2m")
		startsWithoutRoom(t, d, d.Dir)
	})
	t.Run("no room for a directory", func(t *testing.T) {
		d := disk.Small(t, "size=2m,nr_inodes=20")
		d.FillWithFiles()
		startsWithoutRoom(t, d, filepath.Join(d.Dir, "state"))
	})
	t.Run("nothing was in flight", func(t *testing.T) {
		d := disk.Small(t, "size=2m")
		j, _ := open(t, d.Dir)
		j.Missed(&Batch{}, make([]stamp.Record, 1), nil).Remove()
		j.Trim()
		j.Close()
		startsWithoutRoom(t, d, d.Dir)
	})
	t.Run("the machine was restarted", func(t *testing.T) {
		d := disk.Small(t, "size=2m")
		j, _ := open(t, d.Dir)
		j.Missed(&Batch{}, make([]stamp.Record, 1), nil)
		j.head.boot++
		j.Trim()
		j.Close()
		startsWithoutRoom(t, d, d.Dir)
	})
	t.Run("a batch was in flight", func(t *testing.T) {
		d, b := disk.Small(t, "size=2m"), batchOf(1)
		j, _ := open(t, d.Dir)
		j.Missed(&b, make([]stamp.Record, 1), nil)
		j.Close()
		d.Fill()
		j, _ = open(t, d.Dir)
		defer j.Close()
		if len(j.Left) != 1 || j.Left[0].Batch != b {
			t.Errorf("%d notes are left", len(j.Left))
		}
	})
}

// An Oncegate without clients makes its file when there is room, and its errors end.
func TestAnIdleJournalFindsRoom(t *testing.T) {
	if !disk.InOwnMounts(t) {
		return
	}
	d := disk.Small(t, "size=2m")
	d.Fill()
	j, logs := open(t, d.Dir)
	defer j.Close()
	d.Free()
	j.Trim()
	if j.Errors() != 1 || logs.FilterMessageSnippet("can be written again").Len() != 1 || j.Chunk(100) == nil {
		t.Errorf("%d errors; logged %v", j.Errors(), logs.All())
	}
}

func TestIDsStartWithoutRoomForTheirDirectory(t *testing.T) {
	if !disk.InOwnMounts(t) {
		return
	}
	d := disk.Small(t, "size=2m,nr_inodes=20")
	d.FillWithFiles()
	dir := filepath.Join(d.Dir, idsDir)
	n := openIDs(t, dir, 100)
	if n.log.Errors() != 1 {
		t.Errorf("%d errors at the start", n.log.Errors())
	}
	n.store(0, 1)
	d.Free()
	n.store(1, 2)
	if _, err := OpenIDs(n.log.cfg, n.table, n.stored); err == nil {
		t.Error("the directory is not locked")
	}
	if again := openIDs(t, copyOf(t, dir), 100); again.stored.Len() != 1 {
		t.Errorf("%d ids are restored", again.stored.Len())
	}
}

// The process ends while the disk is full. The next one keeps the ids that were written. It takes its window for whole only
// if those are all.
func TestIDsKnowWhatAFullDiskHasLost(t *testing.T) {
	if !disk.InOwnMounts(t) {
		return
	}
	for name, lost := range map[string]uint64{"no new ids": 0, "new ids": 500} {
		t.Run(name, func(t *testing.T) {
			d, since := disk.Small(t, "size=2m"), time.Now().UnixMilli()-hour
			n := openIDs(t, d.Dir, 1000)
			n.stored.SetCompleteSince(since)
			n.store(0, 1)
			d.Fill()
			for i := range lost {
				n.store(int64(1+i), 10+i)
			}
			n.log.Close()
			n = openIDs(t, d.Dir, 1000)
			if v, _ := n.claim(1); v.Claim != nil || n.log.Errors() != 1 {
				t.Errorf("the first id has the claim %v; %d errors", v.Claim, n.log.Errors())
			}
			d.Free()
			n.store(1000, 2)
			for _, n := range []*noted{n, openIDs(t, copyOf(t, d.Dir), 1000)} {
				if isWhole := n.stored.CompleteSince() == since; isWhole != (lost == 0) {
					t.Errorf("with %d ids, it is whole since %d ms", n.stored.Len(), time.Now().UnixMilli()-n.stored.CompleteSince())
				}
			}
		})
	}
}
