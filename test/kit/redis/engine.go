package redis

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// Engine is a program that speaks the Redis protocol.
type Engine string

// The engines. Redis must be on the PATH. The others come from conda-forge.
const (
	Redis   Engine = "redis"
	Redis8  Engine = "redis8"
	Valkey  Engine = "valkey"
	Kvrocks Engine = "kvrocks"
)

// Chosen returns the engine that ONCEGATE_TEST_STORE names. By default it is Redis.
func Chosen() Engine { return cmp.Or(Engine(os.Getenv("ONCEGATE_TEST_STORE")), Redis) }

// Program returns the path of the engine's server. The first call installs it into the cache.
func (e Engine) Program() (string, error) {
	switch e {
	case Redis:
		return "redis-server", kafka.Tool("redis-server")
	case Redis8:
		return install("redis-server", "8.8.0")
	case Valkey:
		return install("valkey-server", "9.1.0")
	case Kvrocks:
		return install("kvrocks", "2.14.0")
	}
	return "", fmt.Errorf("%q is no store; use %s, %s, %s or %s", string(e), Redis, Redis8, Valkey, Kvrocks)
}

// install returns the path of the program that has the name of its package.
func install(name, version string) (string, error) {
	dir, err := kafka.Cached(name+"-"+version, func(dir string) error {
		if err := kafka.Tool("micromamba"); err != nil {
			return fmt.Errorf("%s comes from conda-forge: %w", name, err)
		}
		out, err := exec.Command("micromamba", "create", "--quiet", "--yes", "--prefix", filepath.Join(dir, "env"),
			"--override-channels", "--channel", "conda-forge", name+"="+version).CombinedOutput()
		if err != nil {
			return fmt.Errorf("installing %s: %w\n%s", name, err, out)
		}
		return nil
	})
	return filepath.Join(dir, "env", "bin", name), err
}

// settings returns what a server needs to keep its data in a folder. A kill loses none of it.
func (e Engine) settings(dir string) []string {
	if e == Kvrocks {
		return []string{"--log-dir", "stdout", "--workers", "2", "--lua-strict-key-accessing", "yes", "--dir", dir}
	}
	return []string{"--save", "", "--appendonly", "yes", "--appendfsync", "no", "--repl-diskless-sync-delay", "0", "--dir", dir}
}

// data returns the name of the folder that holds the keys.
func (e Engine) data() string {
	if e == Kvrocks {
		return "db"
	}
	return "appendonlydir"
}
