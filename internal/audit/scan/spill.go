package scan

import (
	"bufio"
	"container/heap"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
)

// mergeWidth is how many runs are merged at a time. Each has a buffer of runBuffer
// bytes.
const (
	mergeWidth = 64
	runBuffer  = 32 << 10
)

// spillPlace is what the spills of one audit share.
type spillPlace struct {
	dir string // of temporary files; empty: the system's
	// interrupted returns an error once the audit must end. Sorting and merging can take minutes.
	interrupted func() error
}

// checkEach is after how many steps a spill asks whether it is interrupted.
const checkEach = 4096

// spill sorts more items than fit in memory. It sorts each full buffer, writes it to
// a temporary file, and merges the files at the end.
type spill[T any] struct {
	compare func(a, b T) int
	size    int // bytes of an encoded item
	encode  func([]byte, *T)
	decode  func([]byte, *T)

	spillPlace
	limit   int // items in memory
	buffer  []T
	runs    []*os.File
	written int64 // bytes
}

func (s *spill[T]) add(item T) error {
	if len(s.buffer) == s.limit {
		if err := s.flush(); err != nil {
			return err
		}
	}
	if s.buffer == nil {
		// Allocate once, because growing needs twice the memory. Pages that are
		// never written cost nothing.
		s.buffer = make([]T, 0, s.limit)
	}
	s.buffer = append(s.buffer, item)
	return nil
}

// flush sorts the buffer and writes it as a run.
func (s *spill[T]) flush() error {
	err := s.write(s.sortedBuffer)
	s.buffer = s.buffer[:0]
	return err
}

// sortedBuffer sorts the buffer, and yields its items.
func (s *spill[T]) sortedBuffer(yield func(*T, error) bool) {
	var err error
	steps := 0
	slices.SortFunc(s.buffer, func(a, b T) int {
		if steps++; steps%checkEach == 0 {
			err = s.interrupted()
		}
		if err != nil { // among equal items, the sort ends quickly
			return 0
		}
		return s.compare(a, b)
	})
	for i := range s.buffer {
		if !s.pass(i, &s.buffer[i], yield) {
			return
		}
	}
}

// pass yields the nth item, or else the interruption. It reports whether to go on.
func (s *spill[T]) pass(n int, item *T, yield func(*T, error) bool) bool {
	if n%checkEach == 0 {
		if err := s.interrupted(); err != nil {
			yield(nil, err)
			return false
		}
	}
	return yield(item, nil)
}

// write writes items to a new run.
func (s *spill[T]) write(items iter.Seq2[*T, error]) error {
	f, err := os.CreateTemp(s.dir, "oncegate-audit-")
	if err != nil {
		return spillError(err)
	}
	s.runs = append(s.runs, f)
	os.Remove(f.Name()) // on Unix, nothing is left behind even after a kill; elsewhere close removes it
	out := bufio.NewWriterSize(f, runBuffer)
	encoded := make([]byte, s.size)
	for item, err := range items {
		if err != nil {
			return err
		}
		s.encode(encoded, item)
		if _, err := out.Write(encoded); err != nil {
			return spillError(err)
		}
		s.written += int64(s.size)
	}
	if err := out.Flush(); err != nil {
		return spillError(err)
	}
	return nil
}

// TryDisk returns an error if nothing can be sorted on disk.
func (o *Options) TryDisk() error {
	f, err := os.CreateTemp(o.TempDir, "oncegate-audit-")
	if err != nil {
		return err
	}
	return closeAll([]*os.File{f})
}

func spillError(err error) error {
	return fmt.Errorf("sorting on disk: %w (about 40 bytes a record; TMPDIR names the directory)", err)
}

// sorted returns all items in order. An item is valid until the next one.
func (s *spill[T]) sorted() iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		if len(s.runs) == 0 {
			s.sortedBuffer(yield)
			return
		}
		if len(s.buffer) > 0 {
			if err := s.flush(); err != nil {
				yield(nil, err)
				return
			}
		}
		s.buffer = nil
		for len(s.runs) > mergeWidth {
			if err := s.mergeSome(); err != nil {
				yield(nil, err)
				return
			}
		}
		s.merge(s.runs)(yield)
	}
}

// mergeSome merges the oldest runs into one.
func (s *spill[T]) mergeSome() error {
	old := slices.Clone(s.runs[:mergeWidth])
	s.runs = s.runs[mergeWidth:]
	err := s.write(s.merge(old))
	return errors.Join(err, closeAll(old))
}

func (s *spill[T]) merge(runs []*os.File) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		m := &merger[T]{compare: s.compare}
		for _, f := range runs {
			if _, err := f.Seek(0, io.SeekStart); err != nil {
				yield(nil, spillError(err))
				return
			}
			r := &runReader[T]{in: bufio.NewReaderSize(f, runBuffer), encoded: make([]byte, s.size), decode: s.decode}
			more, err := r.next()
			if err != nil {
				yield(nil, err)
				return
			}
			if more {
				m.heads = append(m.heads, r)
			}
		}
		heap.Init(m)
		for n := 0; len(m.heads) > 0; n++ {
			r := m.heads[0]
			if !s.pass(n, &r.item, yield) {
				return
			}
			more, err := r.next()
			if err != nil {
				yield(nil, err)
				return
			}
			if more {
				heap.Fix(m, 0)
			} else {
				heap.Pop(m)
			}
		}
	}
}

// close frees disk and memory.
func (s *spill[T]) close() error {
	err := closeAll(s.runs)
	s.runs, s.buffer = nil, nil
	return err
}

func closeAll(files []*os.File) error {
	var errs []error
	for _, f := range files {
		errs = append(errs, f.Close())
		if err := os.Remove(f.Name()); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

type runReader[T any] struct {
	in      *bufio.Reader
	item    T
	encoded []byte
	decode  func([]byte, *T)
}

func (r *runReader[T]) next() (bool, error) {
	_, err := io.ReadFull(r.in, r.encoded)
	switch {
	case errors.Is(err, io.EOF):
		return false, nil
	case err != nil:
		return false, spillError(err)
	}
	r.decode(r.encoded, &r.item)
	return true, nil
}

// merger is a heap of runs, the one with the smallest item on top.
type merger[T any] struct {
	heads   []*runReader[T]
	compare func(a, b T) int
}

func (m *merger[T]) Len() int           { return len(m.heads) }
func (m *merger[T]) Less(i, j int) bool { return m.compare(m.heads[i].item, m.heads[j].item) < 0 }
func (m *merger[T]) Swap(i, j int)      { m.heads[i], m.heads[j] = m.heads[j], m.heads[i] }
func (m *merger[T]) Push(x any)         { m.heads = append(m.heads, x.(*runReader[T])) }
func (m *merger[T]) Pop() any {
	last := m.heads[len(m.heads)-1]
	m.heads = m.heads[:len(m.heads)-1]
	return last
}
