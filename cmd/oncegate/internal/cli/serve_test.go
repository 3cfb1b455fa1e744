package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// The log warns of a listener that other machines can reach without TLS, and
// names the setting.
func TestUnsafeListenerIsLogged(t *testing.T) {
	t.Parallel()
	clitest.Set(t, "UPSTREAM_BROKERS=127.0.0.1:1")
	clitest.Set(t, "LISTEN_ADDRESS=0.0.0.0:0")
	clitest.Set(t, "ADVERTISED_HOST=gate.example")
	clitest.Set(t, "ADMIN_ADDRESS=127.0.0.1:0")
	ctx, end := context.WithCancel(t.Context())
	end()
	var log strings.Builder
	if code := Run(ctx, clitest.Environ(t), nil, io.Discard, &log); code != 0 {
		t.Fatalf("code %d\n%s", code, log.String())
	}
	if !strings.Contains(log.String(), `"warn"`) || !strings.Contains(log.String(), "LISTEN_ADDRESS=0.0.0.0:0 accepts clients from other machines without encryption") {
		t.Errorf("logged is\n%s", log.String())
	}
}

// With the default settings, the log begins with the addresses. What could be better
// comes after that.
func TestPlainStart(t *testing.T) {
	t.Parallel()
	clitest.Set(t, "UPSTREAM_BROKERS=127.0.0.1:1")
	clitest.Set(t, "LISTEN_ADDRESS=127.0.0.1:0")
	clitest.Set(t, "ADMIN_ADDRESS=127.0.0.1:0")
	for dir, hints := range map[string]int{"": 1, t.TempDir(): 0} {
		clitest.Set(t, "STATE_DIR="+dir)
		ctx, end := context.WithCancel(t.Context())
		end()
		var log strings.Builder
		code := Run(ctx, clitest.Environ(t), nil, io.Discard, &log)
		first, rest, _ := strings.Cut(log.String(), "\n")
		if code != 0 || !strings.Contains(first, `"msg":"listening"`) || strings.Count(rest, "set STATE_DIR") != hints {
			t.Errorf("STATE_DIR=%s: code %d, logged is\n%s", dir, code, log.String())
		}
	}
}

// The log soon warns of an upstream that accepts connections but never answers,
// such as a port with another protocol. The warning has the reason.
func TestSilentUpstreamIsLogged(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	clitest.Set(t, "UPSTREAM_BROKERS="+silent.Addr().String())
	clitest.Set(t, "UPSTREAM_DIAL_TIMEOUT=500ms")
	clitest.Set(t, "LISTEN_ADDRESS=127.0.0.1:0")
	clitest.Set(t, "ADMIN_ADDRESS=127.0.0.1:0")
	wait.Undisturbed(t, func() error {
		ctx, end := context.WithTimeout(t.Context(), wait.Limit)
		defer end()
		log, begun := endingLog{at: "no broker has answered yet", end: end}, time.Now()
		code := Run(ctx, clitest.Environ(t), nil, io.Discard, &log)
		_, warning, _ := strings.Cut(log.String(), log.at)
		if took := log.came.Sub(begun); code != 0 || took > 4*time.Second || !strings.Contains(warning, "accepts the connection and does not answer") {
			return fmt.Errorf("code %d; after %v, logged is\n%s", code, took, log.String())
		}
		return nil
	})
}

// endingLog is a log that calls end at a message, and notes when that came first.
type endingLog struct {
	strings.Builder
	at   string
	end  func()
	came time.Time
}

func (l *endingLog) Write(line []byte) (int, error) {
	if l.came.IsZero() && bytes.Contains(line, []byte(l.at)) {
		l.came = time.Now()
		l.end()
	}
	return l.Builder.Write(line)
}

// A Job can stop its sidecar itself if QUIT_ADDRESS is set.
func TestQuit(t *testing.T) {
	t.Parallel()
	port, err := kafka.FreePorts(2)
	if err != nil {
		t.Fatal(err)
	}
	quit := fmt.Sprintf("127.0.0.1:%d", port+1)
	clitest.Set(t, "UPSTREAM_BROKERS=127.0.0.1:1")
	clitest.Set(t, "LISTEN_ADDRESS=127.0.0.1:0")
	clitest.Set(t, "ADMIN_ADDRESS="+fmt.Sprintf("127.0.0.1:%d", port))
	clitest.Set(t, "QUIT_ADDRESS="+quit)
	ended := make(chan int, 1)
	var log strings.Builder
	go func() { ended <- Run(t.Context(), clitest.Environ(t), nil, io.Discard, &log) }()
	wait.Until(t, "it answers", func() bool {
		r, err := http.Post("http://"+quit+"/quitquitquit", "", nil)
		if err != nil {
			return false
		}
		defer r.Body.Close()
		if answer, err := io.ReadAll(r.Body); string(answer) != "draining\n" || err != nil {
			t.Errorf("the answer is %q, %v", answer, err)
		}
		return true
	})
	select {
	case code := <-ended:
		if code != 0 {
			t.Errorf("code %d\n%s", code, log.String())
		}
	case <-time.After(10 * time.Second):
		t.Fatal("it still runs")
	}
}

// The second line of the log says where to point the producer, and where the page is. Rules come later.
func TestFirstLinesSayWhatToDo(t *testing.T) {
	t.Parallel()
	w := startWatched(t, "IDEMPOTENCY_KEYS=a key observe")
	want := "set your producer's bootstrap server to " + w.state().Bootstrap + ", then see what is protected at http://" + w.admin + "/"
	if got := w.logs.All()[1].Message; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	everywhere := &net.TCPAddr{IP: net.IPv6unspecified, Port: 9191}
	if got := nextSteps("gate:9092", everywhere, true); !strings.HasSuffix(got, " http://127.0.0.1:9191/") {
		t.Error(got)
	}
	if got := nextSteps("gate:9092", everywhere, false); strings.Contains(got, "http") {
		t.Errorf("without a page: %s", got)
	}
}

// The help is enough for a first start. Its variables and defaults are true.
func TestHelpNamesTheMainVariables(t *testing.T) {
	t.Parallel()
	clitest.Set(t, "UPSTREAM_BROKERS=a:1")
	var help, settings strings.Builder
	clitest.Run(t, []string{"--help"}, &help, io.Discard)
	clitest.Run(t, []string{"config"}, &settings, io.Discard)
	named := regexp.MustCompile(`(?m)^  ([A-Z_]+) .*?(?:\(default (.*)\))?$`).FindAllStringSubmatch(help.String(), -1)
	if len(named) == 0 || named[0][1] != "UPSTREAM_BROKERS" {
		t.Fatalf("the help is\n%s", help.String())
	}
	for _, m := range named {
		if !regexp.MustCompile(`(?m)^` + m[1] + `\b.*` + regexp.QuoteMeta(m[2])).MatchString(settings.String()) {
			t.Errorf("'oncegate config' does not have %s %s", m[1], m[2])
		}
	}
}
