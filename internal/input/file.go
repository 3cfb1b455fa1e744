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

// mostFromStream ends the reading of a device that has no end.
const mostFromStream = 16 << 20

// pipes holds what each pipe has given.
var pipes struct {
	sync.Mutex
	all []*pipe
}

type pipe struct {
	info fs.FileInfo

	mu      sync.Mutex // held while the pipe is read, which takes as long as its writer likes
	waiting *reading
	wasRead bool
	content []byte
}

// ReadFile is os.ReadFile for files of settings, which are read several times. A pipe, such as
// a shell's <(command), gives its content only once, so that is kept. Don't change the result.
func ReadFile(path string) ([]byte, error) { return readFile(path, false) }

// readFile is ReadFile. If renew is set, a pipe is read again, and what it has given counts until it gives more.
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

// writerWithin is how long a pipe that has given something waits for its next writer. None may ever come.
const writerWithin = time.Second

// reading is one read of a pipe. It goes on while nobody waits for it.
type reading struct {
	opened, done chan struct{}
	content      []byte
	err          error
}

// read renews the pipe's content if it has a writer; mu is held.
func (p *pipe) read(path string) error {
	if p.waiting != nil {
		select {
		case <-p.waiting.opened: // that may be long ago, so the pipe is read once more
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
	if p.waiting = r; p.wasRead {
		select {
		case <-r.opened:
		case <-time.After(writerWithin):
			return nil
		}
	}
	return p.finish()
}

// finish waits for the end of the reading, and keeps what it has got.
func (p *pipe) finish() error {
	r := p.waiting
	<-r.done
	if p.waiting = nil; r.err == nil && (len(r.content) > 0 || !p.wasRead) {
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

// readStream reads a pipe or a device. It calls opened when it waits for a writer no more.
func readStream(path string, opened func()) ([]byte, error) {
	f, err := os.Open(path)
	if opened(); err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, mostFromStream+1))
	switch {
	case err != nil:
		return nil, err
	case len(content) > mostFromStream:
		return nil, &fs.PathError{Op: "read", Path: path, Err: errors.New("it is too long")}
	}
	return content, nil
}
