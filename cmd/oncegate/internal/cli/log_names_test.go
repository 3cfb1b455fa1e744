package cli

import (
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config"
)

func TestNamesInTheLogControlNoTerminal(t *testing.T) {
	t.Parallel()
	const name = "a\x1b\r\n\x7f\u009b\u202e"
	for _, format := range []config.Choice{"json", "console"} {
		var out strings.Builder
		newLogger(&config.Config{LogLevel: "info", LogFormat: format}, &out).Warn("topic "+name, zap.String("client_id", name))
		if line := strings.TrimSuffix(out.String(), "\n"); strings.ContainsAny(line, name[1:]) {
			t.Errorf("%s: %q", format, line)
		}
	}
}
