package input

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"
)

// maxStreamBytes limits how much is read from a device that has no end.
const maxStreamBytes = 16 << 20

// pipes holds the content that was read from each pipe.
var pipes struct {
	sync.Mutex
	all []*pipe
}

type pipe struct {
	info fs.FileInfo

	mu      sync.Mutex // held while the pipe is read; its writer determines how long that takes
	waiting *reading
	wasRead bool
	content []byte
}

// ReadFile is like os.ReadFile, for files of settings, which are read several times. A pipe, such
// as a shell's <(command), gives its content only once, so the content is cached. Don't change the
// result.
func ReadFile(path string) ([]byte, error) { return readFile(path, false) }

// readFile implements ReadFile. If renew is set, a pipe is read again. Its old content stays valid
// until it gives new content.
func readFile(path string, renew bool) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil || info.Mode().IsRegular() {
		return os.ReadFile(path)
	}
	if info.Mode()&fs.ModeNamedPipe == 0 {
		return readStream(path, func() {})
	}
	p := pipeOf(info)
	p.mu.Lock()
	defer p.mu.Unlock()
	if renew || !p.wasRead {
		if err := p.read(path); err != nil {
			return nil, err
		}
	}
	return p.content, nil
}

// writerTimeout is how long a pipe that was read before waits for its next writer. There may never
// be one.
const writerTimeout = time.Second

// reading is one read of a pipe. It continues even while nobody waits for it.
type reading struct {
	opened, done chan struct{}
	content      []byte
	err          error
}

// read renews the pipe's content if it has a writer; mu is held.
func (p *pipe) read(path string) error {
	if p.waiting != nil {
		select {
		case <-p.waiting.opened: // that may have been long ago, so the pipe is read once more
			if err := p.finish(); err != nil {
				return err
			}
		default:
			return nil
		}
	}
	r := &reading{opened: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.content, r.err = readStream(path, func() { close(r.opened) })
	}()
	p.waiting = r
	if p.wasRead {
		select {
		case <-r.opened:
		case <-time.After(writerTimeout):
			return nil
		}
	}
	return p.finish()
}

// finish waits until the pending read ends, and keeps its content.
func (p *pipe) finish() error {
	r := p.waiting
	<-r.done
	p.waiting = nil
	if r.err == nil && (len(r.content) > 0 || !p.wasRead) {
		p.content, p.wasRead = r.content, true
	}
	return r.err
}

func pipeOf(info fs.FileInfo) *pipe {
	pipes.Lock()
	defer pipes.Unlock()
	if i := slices.IndexFunc(pipes.all, func(p *pipe) bool { return os.SameFile(p.info, info) }); i >= 0 {
		return pipes.all[i]
	}
	p := &pipe{info: info}
	pipes.all = append(pipes.all, p)
	return p
}

// readStream reads a pipe or a device. It calls opened when it no longer waits for a writer.
func readStream(path string, opened func()) ([]byte, error) {
	f, err := os.Open(path)
	opened()
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxStreamBytes+1))
	switch {
	case err != nil:
		return nil, err
	case len(content) > maxStreamBytes:
		return nil, &fs.PathError{Op: "read", Path: path, Err: errors.New("it is too long")}
	}
	return content, nil
}
