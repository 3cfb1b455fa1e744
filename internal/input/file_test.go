package input

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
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
		if got, err := ReadSecret(path); got != token {
			t.Fatalf("got %q, %v; want %q", got, err, token)
		}
	}
}
