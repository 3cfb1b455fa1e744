package input

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/oncegate/oncegate/test/kit/wait"
)

// A shell makes such a file of <(command). Each login reads it.
func TestSecretFromAPipe(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprintln(w, "hush")
	w.Close()
	for n := range 3 {
		if got, err := ReadSecret(fmt.Sprint("/dev/fd/", r.Fd())); got != "hush" {
			t.Errorf("read %d gives %q, %v", n+1, got, err)
		}
	}
}

// An agent may write a new token into a named pipe for each reader.
func TestNewSecretsFromANamedPipe(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, token := range []string{"first", "second"} {
		go os.WriteFile(path, []byte(token), 0o600)
		// Virtual time stands still during a system call. So writerTimeout can't pass before the writer comes.
		synctest.Test(t, func(t *testing.T) {
			if got, err := ReadSecret(path); got != token {
				t.Errorf("got %q, %v; want %q", got, err, token)
			}
		})
	}
}

// One secret's writer hangs. Another secret is still read.
func TestPipeWaitsForNoOther(t *testing.T) {
	t.Parallel()
	stuck, other := filepath.Join(t.TempDir(), "stuck"), filepath.Join(t.TempDir(), "other")
	if err := errors.Join(syscall.Mkfifo(stuck, 0o600), syscall.Mkfifo(other, 0o600)); err != nil {
		t.Fatal(err)
	}
	go ReadSecret(stuck)
	writer, err := os.OpenFile(stuck, os.O_WRONLY, 0) // it returns once the pipe has a reader
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	go os.WriteFile(other, []byte("hush"), 0o600)
	var got atomic.Value
	go func() {
		secret, _ := ReadSecret(other)
		got.Store(secret)
	}()
	wait.Until(t, "the other secret is read", func() bool { return got.Load() == "hush" })
}

// A writer gives a secret and ends. Later logins use that one, until another writer comes.
func TestNamedPipeWithoutAWriter(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	go os.WriteFile(path, []byte("first"), 0o600)
	var reads atomic.Int32
	go func() {
		for range 3 {
			if got, _ := ReadSecret(path); got == "first" {
				reads.Add(1)
			}
		}
	}()
	wait.Until(t, "the secret is read three times", func() bool { return reads.Load() == 3 })
	go os.WriteFile(path, []byte("second"), 0o600)
	wait.Until(t, "the next one is read", func() bool {
		got, _ := ReadSecret(path)
		return got == "second"
	})
}
