// Tests of the whole proxy for producers that send a producer id.
package idempotent_test

import (
	"testing"

	"github.com/oncegate/oncegate/proxy/test/proxytest"
)

func TestMain(m *testing.M) { proxytest.Main(m) }
