package security

import (
	"testing"

	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// All tests share one cluster, since a start takes longer than the tests.
func TestRealKafka_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	ca := secured.NewAuthority(t)
	o := secured.Options{Brokers: 2, Sessions: sessions}
	if *full {
		o.KDC = secured.StartKDC(t)
	}
	k := secured.Start(t, ca, o)
	t.Run("lifetimes", func(t *testing.T) { testLifetimes(t, k, ca) })
	t.Run("passed on", func(t *testing.T) { testPassedOn(t, k) })
	t.Run("client.properties", func(t *testing.T) { testClientProperties(t, k, ca) })
	t.Run("librdkafka's properties", func(t *testing.T) { testLibrdkafkaProperties(t, k, ca) })
	t.Run("matrix", func(t *testing.T) { testMatrix(t, &world{kafka: k, ca: ca, kdc: o.KDC}) })
}
