package cli

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/disk"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// onDisk is an Oncegate with a STATE_DIR, and a rule for the topic "payments".
type onDisk struct {
	watched
	producer *kgo.Client
	stop     func()
}

func startOnDisk(t *testing.T, broker, dir string) *onDisk {
	t.Helper()
	cfg := podSettings(t, "UPSTREAM_BROKERS="+broker, "STATE_DIR="+dir, "IDEMPOTENCY_KEYS=payments key enforce", "MEMORY_BUDGET_BYTES=4MiB", "MAX_FRAME_BYTES=2MiB")
	core, logs := observer.New(zap.InfoLevel)
	ctx, cancel := context.WithCancel(t.Context())
	var err error
	ended := make(chan struct{})
	go func() { defer close(ended); err = serve(ctx, clitest.Environ(t), cfg, zap.New(core)) }()
	g := &onDisk{watched{t, string(cfg.AdminAddress), logs}, clitest.Producer(t, string(cfg.ListenAddress)), nil}
	g.stop = func() { g.producer.Close(); cancel(); <-ended }
	t.Cleanup(g.stop)
	wait.Until(t, "it is ready", func() bool {
		select {
		case <-ended:
			t.Fatalf("it has ended: %v", err)
		default:
		}
		return probe(t, "check") == 0
	})
	return g
}

func (g *onDisk) pay(id string) {
	clitest.Produce(g.t, g.producer, "payments", kgo.Record{Key: []byte(id), Value: []byte("12.50")})
}

// expectVerdict looks only once, since not even the first verdict may be a false all-clear.
func (g *onDisk) expectVerdict(want notice.Level) {
	g.t.Helper()
	if s := g.state(); s.Verdict.Level != want {
		g.t.Errorf("want %s, but the page has %+v and %+v", want, s.Verdict, s.Notices)
	}
}

func TestRestartOnAFullDisk(t *testing.T) {
	t.Parallel()
	if !disk.InOwnMounts(t) {
		return
	}
	broker, d := clitest.Broker(t, "payments"), disk.Small(t, "size=16m")
	g := startOnDisk(t, broker, d.Dir)
	g.pay("a")
	g.expectVerdict(notice.Protected)
	g.stop()

	d.Fill()
	g = startOnDisk(t, broker, d.Dir)
	g.expectVerdict(notice.NotProtected)
	for _, id := range []string{"a", "b", "b"} {
		g.pay(id)
	}
	clitest.ExpectRecords(t, broker, "payments", 2)
	g.expectVerdict(notice.NotProtected)

	d.Free()
	g.pay("c")
	wait.Until(t, "it uses the journal", func() bool { return g.logs.FilterMessage("the journal can be written again").Len() == 1 })
	g.stop()

	g = startOnDisk(t, broker, d.Dir)
	g.pay("a")
	g.pay("c")
	clitest.ExpectRecords(t, broker, "payments", 3)
}

// The disk does not even have room for STATE_DIR itself.
func TestFirstStartOnAFullDisk(t *testing.T) {
	t.Parallel()
	if !disk.InOwnMounts(t) {
		return
	}
	broker, d := clitest.Broker(t, "payments"), disk.Small(t, "size=16m,nr_inodes=20")
	d.FillWithFiles()
	g := startOnDisk(t, broker, filepath.Join(d.Dir, "state"))
	g.expectVerdict(notice.NotProtected)
	// The startup probe also needs Kafka's word on the rule's topics, which may come after Oncegate is ready.
	wait.Until(t, "the startup probe passes", func() bool { return probe(t, "check", "--startup") == 0 })
	if code := probe(t, "config", "--startup=1s"); code != 0 {
		t.Errorf("a sidecar does not start: exit code %d", code)
	}
	g.pay("a")
	g.pay("a")
	clitest.ExpectRecords(t, broker, "payments", 1)
}
