package clitest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

var environs = struct {
	sync.Mutex
	byTest map[string]config.Environ // what each test has set itself
}{byTest: make(map[string]config.Environ)}

// Set sets variables, as NAME=value, for the commands of a test and its subtests. Unlike t.Setenv, it suits parallel tests.
func Set(t *testing.T, variables ...string) {
	needsHome := len(Environ(t)) == 0
	environs.Lock()
	defer environs.Unlock()
	own, isKnown := environs.byTest[t.Name()]
	if needsHome { // for the default of STATE_DIR
		own = own.With("XDG_STATE_HOME=" + t.TempDir())
	}
	environs.byTest[t.Name()] = own.With(variables...)
	if !isKnown {
		t.Cleanup(func() {
			environs.Lock()
			defer environs.Unlock()
			delete(environs.byTest, t.Name())
		})
	}
}

// Environ returns the environment of a test's commands. It has nothing of the process's own.
func Environ(t *testing.T) (env config.Environ) {
	environs.Lock()
	defer environs.Unlock()
	levels := strings.Split(t.Name(), "/")
	for i := range levels {
		env = env.With(environs.byTest[strings.Join(levels[:i+1], "/")]...)
	}
	return env
}

// SetWithPorts is Set for a test that needs the ports of an Oncegate. It chooses free ones.
func SetWithPorts(t *testing.T, settings ...string) {
	t.Helper()
	port, err := kafka.FreePorts(5)
	if err != nil {
		t.Fatal(err)
	}
	free := []string{
		fmt.Sprintf("LISTEN_ADDRESS=127.0.0.1:%d", port), fmt.Sprintf("ADMIN_ADDRESS=127.0.0.1:%d", port+1),
		fmt.Sprintf("BROKER_LISTEN_BASE=%d", port+2), "BROKER_LISTEN_COUNT=3",
	}
	Set(t, append(free, settings...)...)
}

// FileWith returns the path of a file with this text.
func FileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
