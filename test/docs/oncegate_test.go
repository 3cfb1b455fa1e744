package docs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// oncegate is a running Oncegate on free ports.
type oncegate struct {
	*process.Process
	bootstrap, admin, quit string // addresses
}

// brokers is the number of ports for brokers.
const brokers = 5

// serve starts a binary with environ and waits until it is ready.
func serve(binary string, environ []string) (*oncegate, error) {
	first, err := kafka.FreePorts(brokers + 3)
	if err != nil {
		return nil, err
	}
	at := func(n int) string { return fmt.Sprintf("127.0.0.1:%d", first+n) }
	o := &oncegate{bootstrap: at(0), admin: at(brokers + 1), quit: at(brokers + 2)}
	environ = append(environ, "LISTEN_ADDRESS="+o.bootstrap, "BROKER_LISTEN_BASE=", fmt.Sprintf("BROKER_LISTEN_COUNT=%d", brokers),
		"ADMIN_ADDRESS="+o.admin, "QUIT_ADDRESS="+o.quit, "LOG_FORMAT=console")
	var log strings.Builder
	cmd := exec.Command(binary)
	cmd.Env, cmd.Stderr = environ, &log
	if o.Process, err = process.Start(cmd); err != nil {
		return nil, err
	}
	ready := func() bool {
		check := exec.Command(binary, "check")
		check.Env = environ
		return check.Run() == nil
	}
	if wait.For(wait.Limit, func() bool { return !o.Running() || ready() }) && o.Running() {
		return o, nil
	}
	o.Kill()
	return nil, fmt.Errorf("oncegate does not become ready:\n%s", log.String())
}

// stop ends the process as Ctrl-C does.
func (o *oncegate) stop() error {
	if !o.Terminate(30 * time.Second) {
		o.Kill()
		return errors.New("oncegate does not end after SIGTERM")
	}
	return o.Err()
}

// world is what examples run in: a broker, with topics that have duplicates and
// topics that have none, and Oncegate in front of it.
type world struct {
	broker string
	*oncegate
}

var audited = regexp.MustCompile(`--brokers \S+`)

// named puts the world's addresses in the place of those that the pages use.
func (w *world) named(text string) string {
	return strings.NewReplacer(
		"kafka-1:9092,kafka-2:9092", w.broker, "kafka-1:9092", w.broker,
		"127.0.0.1:9092", w.bootstrap, "127.0.0.1:9191", w.admin, "127.0.0.1:9192", w.quit,
	).Replace(audited.ReplaceAllString(text, "--brokers "+w.broker))
}

// environ is the environment for commands in examples. It has the running Oncegate's addresses, so
// `check kafka` knows whose ports they are.
func (w *world) environ(more ...string) []string {
	return append(append(os.Environ(), "UPSTREAM_BROKERS="+w.broker, "LISTEN_ADDRESS="+w.bootstrap, "ADMIN_ADDRESS="+w.admin,
		fmt.Sprintf("BROKER_LISTEN_COUNT=%d", brokers)), more...)
}
