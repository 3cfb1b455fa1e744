// Package certs reads certificates from files, and reads them again when the
// files change. The content tells the format: PEM, DER, JKS or PKCS12.
//
// Each new connection checks its files for changes. That takes a few stat calls,
// which cost nothing next to a handshake. It needs no goroutine and misses no
// change. It also works for Kubernetes' volumes, which replace a symbolic link: a
// watch on the file itself would miss that. Open connections keep the certificate
// they started with.
package certs

import (
	"os"
	"slices"
	"sync/atomic"
)

// round counts the calls of ReadAllAgain.
var round atomic.Uint64

// ReadAllAgain makes the next Refresh of each Cached read its files, even if they look unchanged. A
// copy can keep a file's size and time.
func ReadAllAgain() { round.Add(1) }

// Cached is a value read from files, and the state of the files at that time.
type Cached[T any] struct {
	Value T
	seen  []os.FileInfo
	round uint64
}

// Loaded reports whether the files have been read successfully at least once.
func (c *Cached[T]) Loaded() bool { return c.seen != nil }

// Refresh reads the files again if they have changed. If that fails, the old value
// stays, and the next Refresh tries again: a certificate and its key can't be
// replaced in one step.
func (c *Cached[T]) Refresh(read func() (T, error), files ...string) error {
	// Stat comes before reading, so that the next Refresh sees a change in between.
	infos := make([]os.FileInfo, len(files))
	for i, f := range files {
		infos[i], _ = os.Stat(f)
	}
	now := round.Load()
	if c.Loaded() && c.round == now && slices.EqualFunc(c.seen, infos, sameFile) {
		return nil
	}
	value, err := read()
	if err != nil {
		return err
	}
	c.Value = value
	c.seen = infos
	c.round = now
	return nil
}

func sameFile(a, b os.FileInfo) bool {
	return a != nil && b != nil && os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
}
