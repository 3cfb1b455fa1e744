package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
)

func TestMain(m *testing.M) { os.Exit(kafka.Main(m)) }

func TestFill(t *testing.T) {
	t.Parallel()
	empty := redis.Start(t)
	if verify(empty.Addr, 10) == nil {
		t.Error("an empty store passes for a filled one")
	}
	var out strings.Builder
	p := plan{engine: redis.Chosen(), keys: 5000, first: 2000, batch: 300, writers: 2, limit: time.Hour, dir: t.TempDir()}
	if err := p.run(t.Context(), &out); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")[2:]
	if len(lines) != 3 {
		t.Fatal(out.String())
	}
	for i, want := range []int{2000, 4000, 5000} {
		var have, bytes, rate int
		// No store can keep a digest in less than its 16 bytes.
		if _, err := fmt.Sscanf(lines[i], "| %d | %d | %d |", &have, &bytes, &rate); err != nil || have != want || bytes < 16 || rate <= 0 {
			t.Errorf("want %d keys: %s (%v)", want, lines[i], err)
		}
	}
}

func TestBadPlans(t *testing.T) {
	t.Parallel()
	for want, p := range map[string]plan{
		"must be above 0": {engine: redis.Redis},
		"is no store":     {engine: "memcached", keys: 1, first: 1, batch: 1, writers: 1, limit: time.Hour, dir: t.TempDir()},
	} {
		if err := p.run(t.Context(), new(strings.Builder)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q: %v", want, err)
		}
	}
}
