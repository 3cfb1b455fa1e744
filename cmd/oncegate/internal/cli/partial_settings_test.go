package cli

import (
	"net"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/check"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// The environment has the settings for a secured cluster, and --brokers names an open listener.
func TestAuditKeepsItsTLSAndLogin(t *testing.T) {
	t.Parallel()
	open, _ := clitest.Cluster(t)
	k := clitest.StartSecured(t)
	for name, settings := range map[string][]string{
		"TLS and a login":       k.Settings(),
		"only a login":          k.Settings()[2:],
		"settings with a fault": k.Settings("UPSTREAM_TLS_CA_FILE=/nowhere"),
	} {
		t.Run(name, func(t *testing.T) {
			clitest.SetWithPorts(t, settings...)
			if run := clitest.Audit(t, "--brokers", open.ListenAddrs()[0], "--topic", "orders"); run.Code != 2 {
				t.Errorf("%+v", run)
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
