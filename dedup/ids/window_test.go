package ids

import (
	"testing"
	"unsafe"

	"pgregory.net/rapid"
)

// A window knows the same ids as a plain list of the newest ones, whatever is added and
// swept. That also holds when the entries' numbers pass 32 bits, and when all ids have the
// same hash.
func TestWindow(t *testing.T) {
	type stored struct {
		id  ID
		at  Place
		now int64
	}
	rapid.Check(t, func(rt *rapid.T) {
		room := rapid.IntRange(1, 9).Draw(rt, "room")
		w := NewWindow(room)
		w.begin = rapid.SampledFrom([]uint64{1, 1<<32 - 3}).Draw(rt, "first number")
		w.end = w.begin
		var list []stored
		now, dropped := int64(0), uint64(0)
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			id := ID{0, uint64(rapid.IntRange(0, 12).Draw(rt, "key"))}
			found, ok := w.Find(id)
			want, known := Place{}, false
			for _, s := range list {
				if s.id == id {
					want, known = s.at, true
				}
			}
			if ok != known || found != want {
				rt.Fatalf("%v: %v, %v; want %v, %v", id, found, ok, want, known)
			}
			if rapid.IntRange(0, 3).Draw(rt, "sweep") == 0 {
				before := now - int64(rapid.IntRange(0, 3).Draw(rt, "age"))
				w.Sweep(now, before)
				for len(list) > 0 && list[0].now < before {
					list = list[1:]
				}
				now++
			} else if !ok {
				at := Place{Partition: int32(now), Offset: int64(len(list)) - 1, Sum: uint16(65535 - now)}
				w.Add(id, at)
				list = append(list, stored{id, at, now})
				if len(list) > room {
					list, dropped = list[1:], dropped+1
				}
			}
			if w.Len() != len(list) || w.dropped != dropped {
				rt.Fatalf("%d keys, %d dropped; want %d, %d", w.Len(), w.dropped, len(list), dropped)
			}
		}
	})
}

// Ten million ids take at most 400 MB.
func TestWindowIsSmall(t *testing.T) {
	for _, room := range []int{1000, 1024, 1025} {
		w := NewWindow(room)
		size := len(w.entries)*int(unsafe.Sizeof(w.entries[0])) + len(w.heads)*int(unsafe.Sizeof(w.heads[0]))
		if size > IDBytes*room {
			t.Errorf("%d keys take %d bytes", room, size)
		}
	}
}
