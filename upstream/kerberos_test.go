package upstream

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// Oncegate can log in to a real broker by Kerberos.
func TestRealKerberos_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	k := secured.StartKDC(t)
	client := k.Keytab(user)
	k.AddUser("bob", secret)
	cluster := secured.Start(t, secured.NewAuthority(t), secured.Options{Brokers: 1, KDC: k})
	addr := cluster.Addrs(secured.Kerberos)[0]
	kerberos := sasl.Kerberos{Service: "kafka", Realm: secured.Realm, ConfigFile: k.ConfigFile()}
	withKeytab := kerberos
	withKeytab.KeytabFile = client
	for _, c := range []struct {
		name  string
		sasl  sasl.Config
		fault string
	}{
		{"keytab", sasl.Config{Mechanism: sasl.GSSAPI, User: user, Kerberos: withKeytab}, ""},
		{"password", sasl.Config{Mechanism: sasl.GSSAPI, User: "bob", Password: sasl.FixedSecret(secret), Kerberos: kerberos}, ""},
		{"wrong password", sasl.Config{Mechanism: sasl.GSSAPI, User: "bob", Password: sasl.FixedSecret("wrong-one"), Kerberos: kerberos}, "check UPSTREAM_SASL_USER"},
		{"unknown user", sasl.Config{Mechanism: sasl.GSSAPI, User: "carol", Password: sasl.FixedSecret("wrong-one"), Kerberos: kerberos}, "CLIENT_NOT_FOUND: check UPSTREAM_SASL_USER"},
		{"another mechanism", sasl.Config{Mechanism: sasl.Plain, User: user, Password: sasl.FixedSecret("wrong-one")}, "one that it offers: GSSAPI"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg, _ := configFor(t, addr)
			cfg.SASL = c.sasl
			cluster := NewCluster(cfg, NewDialer(cfg))
			defer cluster.close()
			err := cluster.refreshMetadata()
			if c.fault != "" {
				if err == nil || !strings.Contains(err.Error(), c.fault) || strings.Contains(err.Error(), "wrong-one") {
					t.Errorf("got %v, want %q", err, c.fault)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			conn, err := connect(t, cluster.dialer, addr)
			if err != nil {
				t.Fatal(err)
			}
			if n := fake.BrokersOver(t, conn); n != 1 {
				t.Errorf("%d brokers", n)
			}
		})
	}
}
