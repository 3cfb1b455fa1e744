package cli

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

// One client.properties serves both commands. Flags win over variables, and these over the file.
func TestCommandConfig(t *testing.T) {
	t.Parallel()
	k := clitest.StartSecured(t)
	properties := func(servers string) string {
		return clitest.FileWith(t, "bootstrap.servers="+servers+`
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
  username="alice" password="private";
ssl.truststore.type=PEM
ssl.truststore.location=`+k.CAFile+"\n")
	}
	const nowhere = "127.0.0.1:1"
	right, elsewhere := properties(k.Addr), properties(nowhere)
	for name, c := range map[string]struct {
		settings, flags []string
		fault           string // empty if the cluster is reached
	}{
		"only the file":              {nil, []string{"--command-config", right}, ""},
		"its variable":               {[]string{"UPSTREAM_PROPERTIES_FILE=" + right}, nil, ""},
		"the flag wins":              {[]string{"UPSTREAM_PROPERTIES_FILE=" + elsewhere}, []string{"--command-config=" + right}, ""},
		"--bootstrap-server wins":    {[]string{"UPSTREAM_BROKERS=" + nowhere}, []string{"--bootstrap-server", k.Addr, "--command-config", elsewhere}, ""},
		"--brokers wins":             {nil, []string{"--brokers", k.Addr, "--command-config", elsewhere}, ""},
		"a variable wins":            {[]string{"UPSTREAM_BROKERS=" + nowhere}, []string{"--command-config", right}, nowhere},
		"without the file":           {nil, []string{"--bootstrap-server", k.Addr}, "UPSTREAM_TLS=on"},
		"a file that does not exist": {nil, []string{"--brokers", k.Addr, "--command-config", right + "2"}, "UPSTREAM_PROPERTIES_FILE"},
	} {
		for _, command := range []string{"audit --topic orders", "check kafka"} {
			t.Run(name+", "+command, func(t *testing.T) {
				clitest.SetWithPorts(t, append([]string{"UPSTREAM_BROKERS="}, c.settings...)...)
				var out strings.Builder
				code := clitest.Run(t, append(strings.Fields(command), c.flags...), &out, &out)
				if (code == 0) != (c.fault == "") || !strings.Contains(out.String(), c.fault) || strings.Contains(out.String(), "private") {
					t.Errorf("exit code %d, want %q:\n%s", code, c.fault, &out)
				}
			})
		}
	}
	t.Run("config names the source", func(t *testing.T) {
		clitest.SetWithPorts(t, "UPSTREAM_PROPERTIES_FILE="+right, "UPSTREAM_SASL_USER=bob")
		var out strings.Builder
		code := clitest.Run(t, []string{"config"}, &out, &out)
		text := strings.Join(strings.Fields(out.String()), " ")
		for _, want := range []string{"UPSTREAM_SASL_USER environment bob", "UPSTREAM_SASL_MECHANISM UPSTREAM_PROPERTIES_FILE", "UPSTREAM_REFRESH default"} {
			if code != 0 || !strings.Contains(text, want) || strings.Contains(text, "private") {
				t.Errorf("exit code %d, want %q:\n%s", code, want, &out)
			}
		}
	})
}
