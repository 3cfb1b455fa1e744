// Fill starts a store of keys, and fills it through Oncegate's own code. As the store grows, it prints
// the bytes for each key, and the keys in a second.
//
//	go run ./test/fill -store kvrocks -keys 100000000
//
// Each key is claimed and then confirmed, as for a new message. No Kafka takes part.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/oncegate/oncegate/test/kit/redis"
)

// plan says how a store is filled.
type plan struct {
	engine  redis.Engine
	keys    int64
	first   int64 // keys at the first line; each further line has twice as many
	batch   int
	writers int
	limit   time.Duration
	dir     string
}

func main() {
	var p plan
	flag.StringVar((*string)(&p.engine), "store", "redis", "redis, redis8, valkey or kvrocks")
	flag.Int64Var(&p.keys, "keys", 1_000_000, "how many keys to store")
	flag.Int64Var(&p.first, "first", 250_000, "keys at the first line; each further line has twice as many")
	flag.IntVar(&p.batch, "batch", 500, "keys in a batch")
	flag.IntVar(&p.writers, "writers", 2, "batches at a time")
	flag.DurationVar(&p.limit, "for", time.Hour, "stop after this time, with fewer keys")
	flag.StringVar(&p.dir, "dir", os.TempDir(), "where the store gets a folder, which is removed at the end")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := p.run(ctx, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "fill:", err)
		os.Exit(1)
	}
}

func (p plan) run(ctx context.Context, out io.Writer) error {
	if p.keys < 1 || p.first < 1 || p.batch < 1 || p.writers < 1 || p.limit <= 0 {
		return errors.New("-keys, -first, -batch, -writers and -for must be above 0")
	}
	dir, err := os.MkdirTemp(p.dir, "fill")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	server, err := p.engine.Launch(dir)
	if err != nil {
		return err
	}
	defer server.Kill()
	empty, err := p.measure(server)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, p.limit)
	defer cancel()
	fmt.Fprintf(out, "| keys in %s | bytes a key | keys a second | resident memory, MB | processor time of the store, µs a key |\n|---|---|---|---|---|\n", p.engine)
	before := empty
	for have, want := int64(0), min(p.first, p.keys); have < p.keys && ctx.Err() == nil; want = min(2*want, p.keys) {
		began := time.Now()
		added, err := p.add(ctx, server.Addr, have, want)
		took := time.Since(began)
		if err != nil || added == 0 {
			return err
		}
		have += added
		now, err := p.measure(server)
		if err == nil {
			err = verify(server.Addr, have)
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "| %d | %.0f | %.0f | %.0f | %.1f |\n", have, (now.bytes-empty.bytes)/float64(have), float64(added)/took.Seconds(),
			now.resident/1e6, 1e6*(now.seconds-before.seconds)/float64(added))
		before = now
	}
	return nil
}

// usage is what a store takes.
type usage struct {
	bytes    float64 // of memory; for Kvrocks, of its tables on disk
	resident float64
	seconds  float64 // of processor time
}

func (p plan) measure(server *redis.Server) (u usage, err error) {
	if p.engine == redis.Kvrocks { // otherwise the newest keys are in no table yet
		if _, err := server.Ask("flushmemtable"); err != nil {
			return u, err
		}
	}
	text, err := server.Ask("info")
	if err != nil {
		return u, err
	}
	info := make(map[string]float64)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		info[name], _ = strconv.ParseFloat(value, 64)
	}
	u = usage{info["used_memory"], info["used_memory_rss"], info["used_cpu_sys"] + info["used_cpu_user"]}
	if p.engine != redis.Kvrocks {
		return u, nil
	}
	u.bytes = 0
	tables, err := fs.Glob(os.DirFS(server.Data()), "*.sst")
	for _, name := range tables {
		if file, err := os.Stat(filepath.Join(server.Data(), name)); err == nil { // a compaction may have removed it
			u.bytes += float64(file.Size())
		}
	}
	return u, err
}
