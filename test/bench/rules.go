package main

import (
	"fmt"
	"net"
	"os/exec"
	"time"
)

// startStore starts a Redis server that writes nothing to disk.
func (b *bench) startStore() (s *subject, err error) {
	s = &subject{}
	if s.addr, err = freeAddress(1); err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(s.addr)
	if s.proc, err = run(exec.Command("redis-server", "--bind", host, "--port", port, "--dir", b.dir, "--save", ""), ""); err != nil {
		return nil, fmt.Errorf("the shared store needs the Debian package redis-server: %w", err)
	}
	b.programs = append(b.programs, s.proc)
	for range 500 {
		if conn, err := net.Dial("tcp", s.addr); err == nil {
			return s, conn.Close()
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil, fmt.Errorf("redis-server does not answer%s", s.proc.said())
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
