package clitest

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// GateBefore runs an Oncegate until the test ends, and returns its address. It has only these settings.
func GateBefore(t *testing.T, broker string, settings ...string) string {
	t.Helper()
	port, err := kafka.FreePorts(4)
	if err != nil {
		t.Fatal(err)
	}
	listen := fmt.Sprintf("127.0.0.1:%d", port)
	settings = append(settings, "UPSTREAM_BROKERS="+broker, "LISTEN_ADDRESS="+listen, "BROKER_LISTEN_COUNT=1", fmt.Sprintf("ADMIN_ADDRESS=127.0.0.1:%d", port+3))
	serve(t, append(settings, "XDG_STATE_HOME="+t.TempDir()))
	client := Producer(t, listen)
	wait.Until(t, "it listens", func() bool { return client.Ping(t.Context()) == nil })
	return listen
}

// StartProxy runs an Oncegate with the test's environment until the test ends. It returns LISTEN_ADDRESS.
func StartProxy(t *testing.T) string {
	t.Helper()
	serve(t, Environ(t))
	wait.Until(t, "the proxy is ready", func() bool { return Run(t, []string{"check"}, io.Discard, io.Discard) == 0 })
	return Environ(t).Get("LISTEN_ADDRESS")
}

// serve stops its Oncegate before a broker that the test has started earlier.
func serve(t *testing.T, env config.Environ) {
	ctx, end := context.WithCancel(context.Background())
	ended := make(chan int, 1)
	var log strings.Builder
	go func() { ended <- command(ctx, env, nil, io.Discard, &log) }()
	t.Cleanup(func() {
		end()
		if code := <-ended; code != 0 {
			t.Errorf("the proxy ends with code %d\n%s", code, log.String())
		}
	})
}
