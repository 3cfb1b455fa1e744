package cli

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
)

// The proxy starts with all of these, but its clients may not get in.
func TestCheckJudgesWhatClientsMeet(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t)
	ca := secured.NewAuthority(t)
	issue := func(name string, life time.Duration, host string) []string {
		cert, key := ca.Issue(t, name, time.Now().Add(life), host)
		return []string{"LISTEN_TLS_CERT_FILE=" + cert, "LISTEN_TLS_KEY_FILE=" + key}
	}
	for name, c := range map[string]struct {
		settings []string
		ready    bool
		says     string // empty if nothing is wrong
	}{
		"a good certificate": {issue("good", time.Hour, "127.0.0.1"), true, ""},
		"an expired one":     {issue("old", -time.Minute, "127.0.0.1"), false, "LISTEN_TLS_CERT_FILE has expired"},
		"another host's":     {issue("other", time.Hour, "other"), true, "LISTEN_TLS_CERT_FILE is not for 127.0.0.1"},
		"another advertised": {append(issue("own", time.Hour, "127.0.0.1"), "ADVERTISED_HOST=gate"), true, "LISTEN_TLS_CERT_FILE is not for gate"},
		"a doubtful user":    {[]string{"LISTEN_SASL_FILE=" + clitest.FileWith(t, "# users\na:k # s3cr3t")}, true, "LISTEN_SASL_FILE, line 2"},
	} {
		t.Run(name, func(t *testing.T) {
			clitest.SetWithPorts(t, c.settings...)
			r := checkJSON(t)
			var stdout, stderr strings.Builder
			code := runConfig(t.Context(), clitest.Environ(t), nil, &stdout, &stderr)
			for _, said := range []string{faultsOf(r), stderr.String()} {
				if r.Ready != c.ready || code != 0 || !strings.Contains(said, c.says) || c.says == "" && strings.Contains(said, "LISTEN_") || strings.Contains(said, "s3cr3t") {
					t.Errorf("ready: %v, exit code %d, want %q in %q", r.Ready, code, c.says, said)
				}
			}
		})
	}
}

// Beside a running Oncegate, only what that one holds is no fault.
func TestCheckTellsWhatTheRunningOneHolds(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t)
	third := t.TempDir()
	clitest.SetWithPorts(t, "STATE_DIR="+third)
	clitest.StartProxy(t)
	thirdAdmin := clitest.Environ(t).Get("ADMIN_ADDRESS")
	quit, err := kafka.FreePorts(4)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", quit+2))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	clitest.SetWithPorts(t, "STATE_DIR="+t.TempDir(), fmt.Sprint("QUIT_ADDRESS=127.0.0.1:", quit))
	clitest.StartProxy(t)
	for setting, problem := range map[string]string{
		"LOG_LEVEL=info":                          "",
		"STATE_DIR=" + third:                      "another Oncegate uses it",
		"QUIT_ADDRESS=" + thirdAdmin:              "QUIT_ADDRESS",
		fmt.Sprint("BROKER_LISTEN_BASE=", quit+1): "could not reach broker 1",
	} {
		name, value, _ := strings.Cut(setting, "=")
		t.Run(name, func(t *testing.T) {
			clitest.Set(t, name+"="+value)
			if r := checkJSON(t); r.Ready != (problem == "") || !strings.Contains(fmt.Sprint(r.Problems), problem) {
				t.Errorf("want %q, got %v", problem, r.Problems)
			}
		})
	}
}
