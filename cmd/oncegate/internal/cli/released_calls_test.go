package cli

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/check"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// This file has calls that ended with 0 in the releases, and still do.

// The environment has the settings for a secured cluster, and --brokers names an open listener.
func TestAuditOfAnOpenListener(t *testing.T) {
	t.Parallel()
	open, _ := clitest.Cluster(t)
	var logins atomic.Int32
	open.ControlKey(int16(kmsg.SASLAuthenticate), func(kmsg.Request) (kmsg.Response, error, bool) {
		open.KeepControl()
		logins.Add(1)
		return nil, nil, false
	})
	k, addr := clitest.StartSecured(t), open.ListenAddrs()[0]
	for name, c := range map[string]struct {
		settings []string
		flag     string
		code     int
	}{
		"TLS and a login":         {k.Settings(), "--brokers=" + addr, 0},
		"only a login":            {k.Settings()[2:], "--brokers=" + addr, 0},
		"settings with a fault":   {k.Settings("UPSTREAM_TLS_CA_FILE=/nowhere"), "--brokers=" + addr, 0},
		"they are for this one":   {k.Settings("UPSTREAM_BROKERS=" + addr)[2:], "--brokers=" + addr, 2},
		"the address asks for it": {k.Settings()[2:], "--brokers=SASL_PLAINTEXT://" + addr, 2},
		"the flag of Kafka":       {k.Settings()[2:], "--bootstrap-server=" + addr, 2},
		"a secured listener":      {k.Settings("UPSTREAM_BROKERS=", "UPSTREAM_SASL_PASSWORD=other"), "--brokers=" + k.Addr, 2},
	} {
		t.Run(name, func(t *testing.T) {
			clitest.SetWithPorts(t, c.settings...)
			logins.Store(0)
			run := clitest.Audit(t, c.flag, "--topic", "orders")
			if run.Code != c.code || strings.Contains(run.Stderr, "are not used") != (c.code == 0) || c.code == 0 && logins.Load() > 0 {
				t.Errorf("%d logins: %+v", logins.Load(), run)
			}
		})
	}
}

// The caller lacks some of the running Oncegate's settings.
func TestCheckWithAPartOfTheSettings_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	clitest.Cluster(t)
	state := "STATE_DIR=" + t.TempDir()
	clitest.SetWithPorts(t, state)
	clitest.StartProxy(t)
	listen, admin, base := "LISTEN_ADDRESS="+clitest.Environ(t).Get("LISTEN_ADDRESS"), "ADMIN_ADDRESS="+clitest.Environ(t).Get("ADMIN_ADDRESS"), "BROKER_LISTEN_BASE="+clitest.Environ(t).Get("BROKER_LISTEN_BASE")
	foreign, _, _ := strings.Cut(clitest.Environ(t).Get("UPSTREAM_BROKERS"), ",")
	for name, c := range map[string]struct {
		settings []string
		ready    bool
	}{
		"no ADMIN_ADDRESS":    {[]string{listen, base}, true},
		"no LISTEN_ADDRESS":   {[]string{admin}, true},
		"a port of a program": {[]string{listen, base, "ADMIN_ADDRESS=" + foreign}, false},
	} {
		t.Run(name, func(t *testing.T) {
			clitest.SetWithPorts(t, c.settings...)
			if r := checkJSON(t); r.Ready != c.ready || !strings.Contains(faultsOf(r), "an Oncegate runs with this") {
				t.Errorf("%s", &r)
			}
		})
	}
}

// Without a setting for an address, the caller may only ask about Kafka.
func TestCheckWarnsOfDefaultPorts(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for variable, ready := range map[string]bool{"UPSTREAM_BROKERS=a:1": true, "LISTEN_ADDRESS=": true, "ADMIN_ADDRESS=:9191": false} {
		r := check.New()
		r.Machine(t.Context(), check.Machine{Listen: "127.0.0.1:0", Admin: "127.0.0.1:0", Quit: l.Addr().String(), DefaultPorts: !namesPorts(variable)})
		if r.Ready != ready || !strings.Contains(faultsOf(*r), "address already in use") {
			t.Errorf("%s: %s", variable, r)
		}
	}
}
