package cli

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

func TestFlagsOfInjectAndRedirectAsPeopleTypeThem(t *testing.T) {
	t.Setenv("HOME", "/home/me")
	c, err := parseInjectFlags(clitest.Environ(t), []string{"--sidecar=~/s.json", `--certificates="/tls"`, "--validity", "30d", "--listen=https://*:443/"}, io.Discard)
	if err != nil || c.Sidecar != "/home/me/s.json" || c.Certificates != "/tls" || c.Validity != 720*time.Hour || c.Listen != ":443" {
		t.Errorf("%+v, %v", c, err)
	}
	r, err := parseRedirectFlags([]string{"--ports", "9092 9094,", "--user= 1000\r", "--remove=no"}, io.Discard)
	if err != nil || !slices.Equal(r.Ports, []uint16{9092, 9094}) || r.User != 1000 {
		t.Errorf("%+v, %v", r, err)
	}
}
