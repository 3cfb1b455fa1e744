package secured

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// The brokers know this user and password, for PLAIN and SCRAM.
const (
	User   = "alice"
	Secret = "tr0ub4dor&3"
)

// Further listeners of a secured cluster.
const (
	SASL     = "SASL"     // SASL_PLAINTEXT: PLAIN, SCRAM, OAUTHBEARER
	Secure   = "SECURE"   // SASL_SSL: the same mechanisms
	Mutual   = "MUTUAL"   // SSL, with client certificates
	Kerberos = "KERBEROS" // SASL_PLAINTEXT: GSSAPI; only with a KDC
)

// Options describe a secured cluster.
type Options struct {
	Brokers  int
	Sessions time.Duration // connections.max.reauth.ms (KIP-368); 0 for no limit
	KDC      *KDC          // nil for none
	ACLs     bool          // users may only do what ACLs allow; without a login, everything is allowed
}

const modules = "org.apache.kafka.common.security."

var plainUsers = fmt.Sprintf("%splain.PlainLoginModule required user_%s=%q;", modules, User, Secret)

// Start runs a cluster until the test ends. The brokers' certificates are from ca. With a KDC
// the test must not be parallel.
func Start(t *testing.T, ca *Authority, o Options) *kafka.Cluster {
	t.Helper()
	config := map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": ca.keystore(t),
		"ssl.truststore.type": "PEM", "ssl.truststore.location": ca.CAFile(),
		"listener.name.mutual.ssl.client.auth": "required",
	}
	for _, l := range []string{"sasl", "secure"} {
		prefix := "listener.name." + l + "."
		maps.Copy(config, map[string]string{
			prefix + "sasl.enabled.mechanisms":        "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
			prefix + "plain.sasl.jaas.config":         plainUsers,
			prefix + "scram-sha-256.sasl.jaas.config": modules + "scram.ScramLoginModule required;",
			prefix + "scram-sha-512.sasl.jaas.config": modules + "scram.ScramLoginModule required;",
			prefix + "oauthbearer.sasl.jaas.config":   modules + `oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";`,
		})
		for _, mechanism := range []string{"plain", "scram-sha-256", "scram-sha-512", "oauthbearer"} {
			config[prefix+mechanism+".connections.max.reauth.ms"] = fmt.Sprint(o.Sessions.Milliseconds())
		}
	}
	if o.ACLs {
		config["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		config["super.users"] = "User:ANONYMOUS"
	}
	listeners := map[string]string{SASL: "SASL_PLAINTEXT", Secure: "SASL_SSL", Mutual: "SSL"}
	if o.KDC != nil {
		listeners[Kerberos] = "SASL_PLAINTEXT"
		maps.Copy(config, o.KDC.brokerConfig())
		t.Setenv("JAVA_TOOL_OPTIONS", "-Djava.security.krb5.conf="+o.KDC.ConfigFile())
	}
	k := kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: o.Brokers, Steady: true, Config: config, Listeners: listeners})
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		SetScram(t, k, m, User, Secret)
	}
	return k
}

// Faulty returns the options of a cluster whose FAULTY listeners ask for User's password, by PLAIN.
func Faulty(version string, brokers int) kafka.Options {
	return kafka.Options{Version: version, Brokers: brokers, Listeners: map[string]string{kafka.Faulty: "SASL_PLAINTEXT"}, Config: map[string]string{
		"listener.name.faulty.sasl.enabled.mechanisms": "PLAIN",
		"listener.name.faulty.plain.sasl.jaas.config":  plainUsers,
	}}
}

// SetScram sets a user's SCRAM password.
func SetScram(tb testing.TB, k *kafka.Cluster, m kadm.ScramMechanism, user, password string) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	altered, err := k.Admin().AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: m, Iterations: 4096, Password: password}})
	if err == nil {
		err = altered.Error()
	}
	if err != nil {
		tb.Fatal(err)
	}
}
