package journal

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"sync"

	"github.com/oncegate/oncegate/internal/kafka/frame"
)

// memory allocates parts of a file that is mapped into memory. The kernel would kill the process if it
// wrote to memory for which the disk has no room. So disk space is reserved before it is needed.
type memory struct {
	file      *os.File
	all       []byte       // the whole file
	onRelease func([]byte) // takeBack

	mu   sync.Mutex
	free []span // unused parts, in their order; neighbours are joined
	room int    // disk space is reserved up to here
	peak int    // the end of what was used since the last trim
}

type span struct{ from, to int }

const (
	lineBytes = 64        // a cache line; every chunk takes whole ones
	stepBytes = 256 << 10 // disk space is reserved in steps of this size
)

func roundUp(n, step int) int { return (n + step - 1) / step * step }

var errFull = errors.New("all its room is used")

// chunk returns a chunk with one reference. Its memory may hold anything.
func (m *memory) chunk(size int) (*frame.Chunk, error) {
	size = roundUp(size, lineBytes)
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.IndexFunc(m.free, func(s span) bool { return s.to-s.from >= size })
	if i < 0 {
		return nil, errFull
	}
	s := &m.free[i]
	from, to := s.from, s.from+size
	if to > m.room {
		room := min(len(m.all), to+stepBytes)
		if err := fill(m.file, m.room, room); err != nil {
			return nil, errors.Join(err, m.cut(m.room))
		}
		m.room = room
	}
	s.from = to
	if s.from == s.to {
		m.free = slices.Delete(m.free, i, i+1)
	}
	m.peak = max(m.peak, to)
	return frame.Lend(m.all[from:to:to], m.onRelease), nil
}

func (m *memory) takeBack(b []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	from := position(m.all, b)
	i, _ := slices.BinarySearchFunc(m.free, from, func(s span, at int) int { return cmp.Compare(s.from, at) })
	m.free = slices.Insert(m.free, i, span{from, from + len(b)})
	for _, i := range []int{i, i - 1} {
		if i >= 0 && i+1 < len(m.free) && m.free[i].to == m.free[i+1].from {
			m.free[i].to = m.free[i+1].to
			m.free = slices.Delete(m.free, i+1, i+2)
		}
	}
}

// trim releases the disk space after the last byte that was used since the previous call.
func (m *memory) trim() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	used := len(m.all)
	if n := len(m.free); n > 0 && m.free[n-1].to == used {
		used = m.free[n-1].from
	}
	keep := max(used, m.peak)
	m.peak = used
	if keep >= m.room {
		return nil
	}
	return m.cut(keep)
}

// erase erases the unused parts, which may still hold messages.
func (m *memory) erase() error {
	m.peak = 0
	err := m.trim()
	for _, s := range m.free {
		err = errors.Join(err, fill(m.file, s.from, min(s.to, m.room)))
	}
	return err
}

// cut releases all disk space from a position on; mu is held.
func (m *memory) cut(from int) error {
	m.room = from
	return errors.Join(m.file.Truncate(int64(from)), m.file.Truncate(int64(len(m.all))))
}

var zeros [64 << 10]byte

// fill reserves disk space for a part of the file by writing zeros. Unlike fallocate, that works on every
// system. On a copy-on-write file system, such as Btrfs, ZFS or APFS, it reserves nothing. A full disk can still kill the
// process there.
func fill(f *os.File, from, to int) error {
	for from < to {
		n, err := f.WriteAt(zeros[:min(to-from, len(zeros))], int64(from))
		if err != nil {
			return err
		}
		from += n
	}
	return nil
}
