package joining

import (
	"testing"

	"github.com/oncegate/oncegate/proxy/internal/proxytest"
)

func TestMain(m *testing.M) { proxytest.Main(m) }
