// Tests of the whole proxy for producers without a producer id.
package nonidempotent_test

import (
	"testing"

	"github.com/oncegate/oncegate/proxy/test/proxytest"
)

func TestMain(m *testing.M) { proxytest.Main(m) }
