package keys

import (
	"testing"
	"unsafe"

	"pgregory.net/rapid"
)

// A window knows the same keys as a plain list of the newest ones, whatever is added and
// swept. That also holds when the entries' numbers pass 32 bits, and when all keys have the
// same hash.
func TestWindow(t *testing.T) {
	type stored struct {
		key Key
		at  Place
		now int64
	}
	rapid.Check(t, func(rt *rapid.T) {
		room := rapid.IntRange(1, 9).Draw(rt, "room")
		w := NewWindow(room, 0)
		w.begin = rapid.SampledFrom([]uint64{1, 1<<32 - 3}).Draw(rt, "first number")
		w.end = w.begin
		var list []stored
		now, dropped := int64(0), uint64(0)
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			key := Key{0, uint64(rapid.IntRange(0, 12).Draw(rt, "key"))}
			found, ok := w.Find(key)
			want, known := Place{}, false
			for _, s := range list {
				if s.key == key {
					want, known = s.at, true
				}
			}
			if ok != known || found != want {
				rt.Fatalf("%v: %v, %v; want %v, %v", key, found, ok, want, known)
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
				w.Add(key, at)
				list = append(list, stored{key, at, now})
				if len(list) > room {
					if w.Whole() > list[0].now || w.Whole() < list[0].now-1 {
						rt.Fatalf("whole since %d, but a key of %d was dropped", w.Whole(), list[0].now)
					}
					list, dropped = list[1:], dropped+1
				}
			}
			if w.Len() != len(list) || w.Dropped() != dropped {
				rt.Fatalf("%d keys, %d dropped; want %d, %d", w.Len(), w.Dropped(), len(list), dropped)
			}
		}
	})
}

// Ten million keys take at most 400 MB.
func TestWindowIsSmall(t *testing.T) {
	for _, room := range []int{1000, 1024, 1025} {
		w := NewWindow(room, 0)
		size := len(w.entries)*int(unsafe.Sizeof(w.entries[0])) + len(w.heads)*int(unsafe.Sizeof(w.heads[0]))
		if size > KeyBytes*room {
			t.Errorf("%d keys take %d bytes", room, size)
		}
	}
}

// Keys that are read from a log are forgotten when their own time is over. If there is too little
// room, only the newest are known, and Whole says since when.
func TestRefill(t *testing.T) {
	var all []Stored
	for i := range 10 {
		all = append(all, Stored{Key{0, uint64(i)}, Place{Offset: int64(i)}, int64(i) * 3_600_000})
	}
	for room, want := range map[int]struct{ left, whole int64 }{20: {5, -1}, 3: {3, all[6].At}} {
		w := NewWindow(room, 99_000_000)
		w.Sweep(99_000_000, -1) // as happens while the keys are read
		w.Refill(-1, all)
		if w.Whole() != want.whole {
			t.Errorf("room for %d: whole since %d", room, w.Whole())
		}
		w.Sweep(99_000_000, all[5].At)
		if w.Len() != int(want.left) {
			t.Errorf("room for %d: %d keys are left", room, w.Len())
		}
		if at, ok := w.Find(all[9].Key); !ok || at.Offset != 9 {
			t.Errorf("room for %d: the last key is at %v, %v", room, at, ok)
		}
	}
}

// A key was stored again after its window had ended. The newer copy has a window of its own.
func TestRefillWithTwoCopies(t *testing.T) {
	w, key := NewWindow(10, 9000), Key{1, 1}
	w.Refill(0, []Stored{{key, Place{Offset: 1}, 1000}, {key, Place{Offset: 2}, 8000}})
	w.Sweep(9000, 5000)
	if at, ok := w.Find(key); !ok || at.Offset != 2 {
		t.Errorf("the key is at %v, %v", at, ok)
	}
}
