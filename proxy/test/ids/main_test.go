// Tests of the whole proxy for topics with idempotency keys.
package ids_test

import (
	"testing"

	"github.com/oncegate/oncegate/proxy/test/proxytest"
)

func TestMain(m *testing.M) { proxytest.Main(m) }
