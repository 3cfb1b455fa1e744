package main

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"time"

	"github.com/oncegate/oncegate/test/kit/redis"
)

// startStore starts a shared store, by default a Redis. Only Kvrocks writes to disk.
func (b *bench) startStore(engine redis.Engine) (s *subject, err error) {
	s, engine = &subject{}, cmp.Or(engine, redis.Redis)
	if s.addr, err = freeAddress(1); err != nil {
		return nil, err
	}
	program, err := engine.Program()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(b.dir, "store-")
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(s.addr)
	args := []string{"--bind", host, "--port", port, "--dir", dir}
	if engine != redis.Kvrocks {
		args = append(args, "--save", "")
	}
	if s.proc, err = run(exec.Command(program, args...), ""); err != nil {
		return nil, err
	}
	b.programs = append(b.programs, s.proc)
	for range 500 {
		if conn, err := net.Dial("tcp", s.addr); err == nil {
			return s, conn.Close()
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil, fmt.Errorf("%s does not answer%s", engine, s.proc.said())
}

// oncegateWith returns a subject that is an Oncegate with these settings.
func oncegateWith(name string, settings ...string) *subject {
	return &subject{name: name, rewrites: true, dedups: true, start: func(b *bench, upstream string) (*program, string, error) {
		binary, err := b.ownBinary()
		if err != nil {
			return nil, "", err
		}
		return startOncegate(b, binary, upstream, settings...)
	}}
}
