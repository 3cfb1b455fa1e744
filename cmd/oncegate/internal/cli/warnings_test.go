package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// awaitPage waits until the running proxy's page has this verdict, so many notices, and this text in one of them.
func awaitPage(t *testing.T, level notice.Level, notices int, text string) {
	t.Helper()
	var s telemetry.State
	defer func() {
		if t.Failed() {
			t.Logf("the page has %+v and %+v", s.Verdict, s.Notices)
		}
	}()
	wait.Until(t, fmt.Sprintf("the page says %s, %q", level, text), func() bool {
		resp, err := http.Get("http://" + clitest.Environ(t).Get("ADMIN_ADDRESS") + "/api/state")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		defer http.DefaultClient.CloseIdleConnections()
		s = telemetry.State{}
		if err := json.NewDecoder(resp.Body).Decode(&s); err != nil {
			t.Fatal(err)
		}
		return s.Verdict.Level == level && len(s.Notices) == notices && strings.Contains(fmt.Sprint(s.Notices), text)
	})
}

func TestAMisspeltSettingIsOnThePage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		variable string
		level    notice.Level
		strict   int
	}{
		{"IDEMPOTENCY_KEY=orders json:id enforce", notice.NotProtected, 1},
		{"oncegate.state.dir=/data", notice.NotProtected, 1},
		{"IDEMPOTENCY_FOR_PAYMENTS_ONLY=on", notice.NotProtected, 1},
		{"LOG_LEVLE=debug", notice.Protected, 0},
	} {
		name, _, _ := strings.Cut(c.variable, "=")
		t.Run(name, func(t *testing.T) {
			clitest.Cluster(t)
			clitest.SetWithPorts(t, c.variable, "LOG_LEVEL=error") // the page does not depend on what the log prints
			clitest.StartProxy(t)
			awaitPage(t, c.level, 1, name+" is not a setting")
			if !checkSays(t, "--strict", c.strict, "ready") || !checkSays(t, "", 0, "ready") {
				t.Errorf("check must exit with 0, and check --strict with %d", c.strict)
			}
		})
	}
}

func TestADoubtAboutARuleEndsWithTheRule(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t)
	file := clitest.FileWith(t, "orders,..* json:id enforce")
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS_FILE="+file)
	clitest.StartProxy(t)
	awaitPage(t, notice.Protected, 2, "is not read as a regular expression")
	if err := os.WriteFile(file, []byte("orders json:id enforce"), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitPage(t, notice.Protected, 0, "")
}

func TestAClientThatHasKeptItsLogin(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t, kfake.EnableSASL(), kfake.Superuser("PLAIN", "gate", "secret"))
	clitest.SetWithPorts(t, "UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER=gate", "UPSTREAM_SASL_PASSWORD=secret")
	address := clitest.StartProxy(t)
	awaitPage(t, notice.Protected, 1, "sends the secret unencrypted")
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID("billing"), kgo.SASL(plain.Auth{User: "billing", Pass: "old"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if client.Ping(t.Context()) == nil {
		t.Fatal("the client gets in")
	}
	awaitPage(t, notice.WritesFail, 2, "switch SASL off")
}

func TestAProbeIsNoClientThatFailsItsHandshake(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t)
	cert, key := secured.NewAuthority(t).Issue(t, "gate", time.Now().Add(time.Hour), "127.0.0.1")
	clitest.SetWithPorts(t, "LISTEN_TLS_CERT_FILE="+cert, "LISTEN_TLS_KEY_FILE="+key)
	address := clitest.StartProxy(t)
	send := func(text string) {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		io.WriteString(conn, text)
		conn.(*net.TCPConn).CloseWrite()
		io.Copy(io.Discard, conn) // Oncegate logs before it closes
	}
	send("")
	awaitPage(t, notice.Protected, 0, "")
	send("\x00\x00\x00\x14\x00\x12\x00\x03") // ApiVersions, without TLS
	awaitPage(t, notice.WritesFail, 1, "security.protocol=SSL")
}

func TestAnExpiredCertificateIsOnThePage(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t)
	cert, key := secured.NewAuthority(t).Issue(t, "gate", time.Now().Add(-time.Minute), "127.0.0.1")
	clitest.SetWithPorts(t, "LISTEN_TLS_CERT_FILE="+cert, "LISTEN_TLS_KEY_FILE="+key)
	clitest.StartProxy(t)
	awaitPage(t, notice.WritesFail, 1, "has expired")
}
