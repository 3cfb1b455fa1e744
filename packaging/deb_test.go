package packaging_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// dpkg reads the package that deb.sh writes. It is the same for any umask, keeps the settings
// private, and its service has settings that Oncegate accepts.
func TestDebianPackage(t *testing.T) {
	t.Parallel()
	kafka.RequireTools(t, kafka.Tool("dpkg-deb"))
	build := func(umask string) string {
		dir := t.TempDir()
		output(t, "sh", "-ec", `umask $2
			mkdir -p "$1/root/licenses" "$1/manual"
			for file in root/oncegate root/oncegate.1 root/licenses/LICENSE manual/README.md; do echo $file >"$1/$file"; done
			VERSION=1.2.3-dev SOURCE_DATE_EPOCH=1700000000 ./deb.sh "$1/root" "$1/manual" arm64 >"$1/deb"`, "sh", dir, umask)
		return filepath.Join(dir, "deb")
	}
	deb := build("077")
	output(t, "cmp", deb, build("002"))

	if got := output(t, "dpkg-deb", "--show", "--showformat=${Package} ${Version} ${Architecture}", deb); got != "oncegate 1.2.3~dev arm64" {
		t.Errorf("the package is %s", got)
	}
	if got := output(t, "dpkg-deb", "--info", deb, "conffiles"); got != "/etc/default/oncegate\n" {
		t.Errorf("an upgrade keeps %q", got)
	}
	root := t.TempDir()
	output(t, "dpkg-deb", "--raw-extract", deb, root)
	output(t, "sh", "-c", `cd "$0" && md5sum --check DEBIAN/md5sums`, root)
	for path, want := range map[string]os.FileMode{
		"etc/default/oncegate": 0o640, "usr/bin/oncegate": 0o755, "usr/share/doc/oncegate/README.md": 0o644,
		"usr/share/doc/oncegate/licenses": 0o755, "DEBIAN/postinst": 0o755, "DEBIAN/prerm": 0o755,
	} {
		if info, err := os.Stat(filepath.Join(root, path)); err != nil {
			t.Error(err)
		} else if got := info.Mode().Perm(); got != want {
			t.Errorf("%s has the mode %v, not %v", path, got, want)
		}
	}
	checkService(t, root)
}

// checkService checks the service of the package that is unpacked in root.
func checkService(t *testing.T, root string) {
	unit, err := os.ReadFile(root + "/usr/lib/systemd/system/oncegate.service")
	if err != nil {
		t.Fatal(err)
	}
	var environ []string
	for line := range strings.Lines(string(unit)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch name {
		case "Environment":
			environ = append(environ, value)
		case "ExecStart", "EnvironmentFile":
			if _, err := os.Stat(root + value); err != nil {
				t.Errorf("%s=%s is not in the package", name, value)
			}
		}
	}
	defaults, err := os.ReadFile(root + "/etc/default/oncegate")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(defaults)) {
		if setting, ok := strings.CutPrefix(strings.TrimSpace(line), "#"); ok && strings.Contains(setting, "=") && !strings.HasPrefix(setting, " ") {
			environ = append(environ, setting)
		}
	}
	if _, warnings, err := config.Load(environ); err != nil || len(warnings) > 0 || len(environ) != 3 {
		t.Errorf("%q: %v %q", environ, err, warnings)
	}
}
