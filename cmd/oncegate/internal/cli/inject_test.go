package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

func TestInjectFlags(t *testing.T) {
	t.Parallel()
	own := []string{"--sidecar=s", "--secret=a", "--webhooks=a", "--service=a"}
	for name, c := range map[string]struct {
		args []string
		code int
		says string
	}{
		"help":              {[]string{"-h"}, 0, "-sidecar file"},
		"none":              {nil, 2, "--sidecar is missing"},
		"no certificates":   {[]string{"--sidecar=s"}, 2, "either --certificates, or --secret, --webhooks and --service are needed"},
		"two certificates":  {append([]string{"--certificates=c"}, own...), 2, "can't be used together"},
		"unknown":           {[]string{"--sidecars=s"}, 2, "not defined: -sidecars"},
		"no flag":           {append(own, "now"), 2, `"now" is not a flag`},
		"ends at once":      {append(own, "--validity=1ms"), 2, "too short"},
		"no template":       {[]string{"--sidecar=/nowhere", "--certificates=c"}, 1, "/nowhere: no such file"},
		"not in a cluster":  {[]string{"--sidecar=../inject/testdata/sidecar.json", "--secret=a", "--webhooks=a", "--service=a"}, 1, "outside of a Kubernetes cluster"},
		"template no JSON":  {[]string{"--sidecar=inject.go", "--certificates=c"}, 1, "inject.go"},
		"address not to be": {[]string{"--sidecar=../inject/testdata/sidecar.json", "--certificates=c", "--listen=nowhere.invalid:1"}, 1, "nowhere.invalid"},
	} {
		t.Run(name, func(t *testing.T) {
			var stdout, stderr strings.Builder
			code := runInject(t.Context(), clitest.Environ(t), c.args, &stdout, &stderr)
			if code != c.code || !strings.Contains(stdout.String()+stderr.String(), c.says) {
				t.Errorf("code %d\n%s%s", code, stdout.String(), stderr.String())
			}
		})
	}
}

func TestInjectUpgradeAddress(t *testing.T) {
	t.Parallel()
	args := []string{"--sidecar=s", "--certificates=c"}
	for _, address := range []string{"", ":8444"} {
		clitest.Set(t, "UPGRADE_ADDRESS="+address)
		c, err := parseInjectFlags(clitest.Environ(t), args, io.Discard)
		if err != nil || c.UpgradeListen != address {
			t.Errorf("%q is read as %q: %v", address, c.UpgradeListen, err)
		}
	}
	clitest.Set(t, "UPGRADE_ADDRESS=http://:8444")
	_, err := parseInjectFlags(clitest.Environ(t), args, io.Discard)
	if err == nil || !strings.Contains(err.Error(), `UPGRADE_ADDRESS="http://:8444" can't be used`) {
		t.Errorf("an address without TLS is not refused: %v", err)
	}
}
