package restore_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// The command is pasted into a shell that has none of Oncegate's settings.
func TestTheCommandOnThePageWorksWithTLS(t *testing.T) {
	t.Parallel()
	k := clitest.StartSecured(t, kfake.NumBrokers(1))
	settings := k.Settings("UPSTREAM_SASL_PASSWORD=", "UPSTREAM_SASL_PASSWORD_FILE="+clitest.FileWith(t, "private"),
		"IDEMPOTENCY_KEYS=payments json:id enforce compare=json:amount dead-letter=orders precaution=on")
	clitest.SetWithPorts(t, settings...)
	listen := clitest.GateBefore(t, k.Addr, settings...)
	gate := clitest.Producer(t, listen)
	clitest.Produce(t, gate, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, gate, "payments", clitest.Payment("a", "2", 6, 1))
	clitest.Expect(t, "find --topic payments --id a", 0, "1 missing")

	var state struct{ Rules []telemetry.Rule }
	wait.Until(t, "the page has a command", func() bool {
		resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/api/state", netip.MustParseAddrPort(listen).Port()+3))
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return json.NewDecoder(resp.Body).Decode(&state) == nil && len(state.Rules[0].DeadLetters.Restore) > 0
	})
	prefix, command, _ := strings.Cut(state.Rules[0].DeadLetters.Restore[0], " oncegate ")
	variables, err := exec.Command("sh", "-c", `printf '%s\n' `+prefix).Output()
	if err != nil || strings.Contains(prefix, "=private") || !strings.Contains(prefix, "precaution=on") {
		t.Fatalf("%s: %v", prefix, err)
	}
	for _, setting := range settings {
		name, _, _ := strings.Cut(setting, "=")
		clitest.Set(t, name+"=")
	}
	clitest.SetWithPorts(t, strings.Split(strings.TrimSpace(string(variables)), "\n")...)
	// The shell has not kept the settings, so the next command needs them in front, too.
	group := groupCommand.FindString(clitest.Expect(t, command, 1, prefix+" oncegate conflicts"))
	dryRun := clitest.Advice(clitest.Expect(t, group, 1, prefix+" oncegate restore"))[0]
	putBack := clitest.Advice(clitest.Expect(t, dryRun, 0, prefix+" oncegate restore", "would be put back into payments: 1\n"))[0]
	clitest.Expect(t, putBack, 0, "put back into payments: 1\n", "!would")
}
