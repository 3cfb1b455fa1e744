package find_test

import (
	"os"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/cli"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

func TestMain(m *testing.M) { os.Exit(clitest.Main(m, cli.Run)) }
