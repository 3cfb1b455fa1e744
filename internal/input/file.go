package input

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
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
		return readStream(path)
	}
	p := pipeOf(info)
	p.mu.Lock()
	defer p.mu.Unlock()
	if renew || !p.wasRead {
		content, err := readStream(path)
		if err != nil {
			return nil, err
		}
		if len(content) > 0 || !p.wasRead {
			p.content, p.wasRead = content, true
		}
	}
	return p.content, nil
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

func readStream(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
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
