package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/oncegate/oncegate/test/clients"
)

// sender is a program of the folder senders: a client library with its default settings. It runs
// for the whole benchmark, so that a JVM is warm.
//
// It reads lines "BOOTSTRAP TOPIC FIRST COUNT RATE". For each, a new producer sends COUNT records
// of 100 bytes. Their header "id" counts from FIRST. RATE is in records per second; 0 is as fast as
// it can. Then it prints "SECONDS P50 P99", with the latencies in milliseconds. It ends if a record
// fails.
type sender struct {
	*program
	jobs    io.Writer
	answers *bufio.Reader
}

// The libraries that have a sender.
const (
	java       = "Java"
	librdkafka = "librdkafka"
)

func (b *bench) startSender(library string) (*sender, error) {
	cmd, err := senderCommand(library)
	if err != nil {
		return nil, err
	}
	jobs, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	answers, out, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd.Stdout = out
	p, err := run(cmd, "")
	if err != nil {
		answers.Close()
		return nil, err
	}
	b.programs = append(b.programs, p)
	return &sender{p, jobs, bufio.NewReader(answers)}, nil
}

// senderCommand returns the command for a library's program in the folder senders.
func senderCommand(library string) (*exec.Cmd, error) {
	root, err := moduleFolder()
	if err != nil {
		return nil, err
	}
	sources := filepath.Join(root, "test", "bench", "senders")
	if library == java {
		dir, err := clients.Java.Installed()
		// On a small machine, the optimising compiler would take a core for minutes.
		return exec.Command("java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
			"-cp", filepath.Join(dir, "jars", "*"), filepath.Join(sources, "Sender.java")), err
	}
	dir, err := clients.Librdkafka.Installed()
	return exec.Command(filepath.Join(dir, "venv", "bin", "python"), filepath.Join(sources, "sender.py")), err
}

// send runs one job, and returns a line with its figures.
func (s *sender) send(addr, topic string, first, count, rate int) (costLine, error) {
	l := costLine{Records: count}
	_, err := fmt.Fprintln(s.jobs, addr, topic, first, count, rate)
	if err == nil {
		_, err = fmt.Fscanln(s.answers, &l.Seconds, &l.P50, &l.P99)
	}
	if err != nil {
		return l, fmt.Errorf("the client has failed: %w%s", err, s.said())
	}
	return l, nil
}
