package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/test/wait"
)

// awaitPage waits until the running proxy's page has this verdict, so many notices, and this text in one of them.
func awaitPage(t *testing.T, level telemetry.Level, notices int, text string) {
	t.Helper()
	var s telemetry.State
	defer func() {
		if t.Failed() {
			t.Logf("the page has %+v and %+v", s.Verdict, s.Notices)
		}
	}()
	wait.Until(t, fmt.Sprintf("the page says %s, %q", level, text), func() bool {
		resp, err := http.Get("http://" + os.Getenv("ADMIN_ADDRESS") + "/api/state")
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
	for _, c := range []struct {
		variable string
		level    telemetry.Level
		strict   int
	}{
		{"IDEMPOTENCY_KEY=orders json:id enforce", telemetry.NotProtected, 1},
		{"oncegate.state.dir=/data", telemetry.NotProtected, 1},
		{"IDEMPOTENCY_FOR_PAYMENTS_ONLY=on", telemetry.NotProtected, 1},
		{"LOG_LEVLE=debug", telemetry.Protected, 0},
	} {
		name, _, _ := strings.Cut(c.variable, "=")
		t.Run(name, func(t *testing.T) {
			embedded(t)
			checkWith(t, c.variable, "LOG_LEVEL=error") // the page does not depend on what the log prints
			startProxy(t)
			awaitPage(t, c.level, 1, name+" is not a setting")
			if !checkSays(t, "--strict", c.strict, "ready") || !checkSays(t, "", 0, "ready") {
				t.Errorf("check must exit with 0, and check --strict with %d", c.strict)
			}
		})
	}
}

func TestADoubtAboutARuleEndsWithTheRule(t *testing.T) {
	embedded(t)
	file := fileWith(t, "orders,..* json:id enforce")
	checkWith(t, "IDEMPOTENCY_KEYS_FILE="+file)
	startProxy(t)
	awaitPage(t, telemetry.Protected, 2, "is not read as a regular expression")
	if err := os.WriteFile(file, []byte("orders json:id enforce"), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitPage(t, telemetry.Protected, 0, "")
}
