package cli

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

func TestMain(m *testing.M) { os.Exit(clitest.Main(m, Run)) }

// Help and flags are understood in the order in which people write them.
func TestCommandLines(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	broker := k.ListenAddrs()[0]
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS=")
	for line, want := range map[string]struct {
		code int
		says string
	}{
		"help audit":       {0, "-fail-on"},
		"--help restore":   {0, "-dead-letter"},
		"help check kafka": {0, "-strict"},
		"help nonsense":    {0, "oncegate protocol"},
		"--brokers " + broker + " audit --topic orders": {0, "topic orders: records: 0"},
		"--brokers=" + broker + " check kafka":          {0, "Ready."},
		"--brokers " + broker + " --topic orders":       {2, "takes only --brokers"},
		"--brokers " + broker + " other:9092":           {2, `"other:9092"`},
		"--brokers":                                     {2, "needs an argument"},
	} {
		var stdout, stderr strings.Builder
		code := clitest.Run(t, strings.Fields(line), &stdout, &stderr)
		out := &stdout
		if want.code != 0 {
			out = &stderr
		}
		if code != want.code || !strings.Contains(out.String(), want.says) {
			t.Errorf("%s: exit code %d:\n%s%s", line, code, &stdout, &stderr)
		}
	}
	for _, line := range []string{"--brokers ", "serve --bootstrap-server="} {
		ended, end := context.WithCancel(t.Context())
		end()
		var log strings.Builder
		if code := Run(ended, clitest.Environ(t), strings.Fields(line+broker), &log, &log); code != 0 || !strings.Contains(log.String(), `"upstream":["`+broker) {
			t.Errorf("%s: exit code %d:\n%s", line, code, &log)
		}
	}
}
