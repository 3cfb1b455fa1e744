package config

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"go.uber.org/zap"
)

// withProperties returns an environment with a file of properties. In both, DATA stands for a folder
// of certificates.
func withProperties(t *testing.T, text, variables string) (environ []string, data string) {
	t.Helper()
	data, err := filepath.Abs("certs/testdata")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "client.properties")
	for file, text := range map[string]string{path: strings.ReplaceAll(text, "DATA", data), filepath.Join(filepath.Dir(path), "beside.jks"): ""} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return append(upstreamVariables(variables, data), "UPSTREAM_PROPERTIES_FILE="+path), data
}

// upstreamVariables turns "A=1 | B=2" into UPSTREAM_A=1 and UPSTREAM_B=2. A name after ! stays as it is.
func upstreamVariables(text, data string) (environ []string) {
	for one := range strings.SplitSeq(strings.ReplaceAll(text, "DATA", data), " | ") {
		if one != "" {
			environ = append(environ, strings.TrimPrefix("UPSTREAM_"+one, "UPSTREAM_!"))
		}
	}
	return environ
}

const (
	security    = "org.apache.kafka.common.security."
	overTLS     = "bootstrap.servers=a:1\nsecurity.protocol=SSL\n"
	overSASL    = "bootstrap.servers=a:1\nsecurity.protocol=SASL_SSL\n"
	plainLogin  = overSASL + "sasl.mechanism=PLAIN\nsasl.jaas.config=" + security + "plain.PlainLoginModule required "
	tokenLogin  = overSASL + "sasl.mechanism=OAUTHBEARER\nsasl.jaas.config=" + security + "oauthbearer.OAuthBearerLoginModule required "
	mskLogin    = "bootstrap.servers=b-1.x.c2.kafka.eu-west-1.amazonaws.com:9098\nsecurity.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM\nsasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required "
	keyStore    = overTLS + "ssl.keystore.location=DATA/keys.jks\nssl.keystore.password=hush1\n"
	isEncrypted = "BROKERS=a:1 | TLS=on | "
	isPlain     = isEncrypted + "SASL_MECHANISM=PLAIN | SASL_USER=u | "
	isToken     = isEncrypted + "SASL_MECHANISM=OAUTHBEARER | "
	isClient    = isToken + "SASL_TOKEN_URL=https://idp/t | SASL_CLIENT_ID=c | SASL_CLIENT_SECRET=hush | "
	isMSK       = "BROKERS=b-1.x.c2.kafka.eu-west-1.amazonaws.com:9098 | TLS=on | SASL_MECHANISM=AWS_MSK_IAM | SASL_AWS_REGION=eu-west-1"
)

// A file, and variables beside it, give the same settings as variables alone. Every secret has
// hush in it, and is never shown.
func TestProperties(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, text, variables, same, warning string }{
		{name: "Confluent Cloud, Java", text: "# Required connection configs\nbootstrap.servers=a:1\nsecurity.protocol=SASL_SSL\n" +
			"sasl.jaas.config=" + security + "plain.PlainLoginModule required username='u' password='hush/+=';\nsasl.mechanism=PLAIN\n" +
			"client.dns.lookup=use_all_dns_ips\nssl.endpoint.identification.algorithm=https\nacks=all\n" +
			"schema.registry.url=https://r\nbasic.auth.credentials.source=USER_INFO\nbasic.auth.user.info=k:hush\n",
			same: isPlain + "SASL_PASSWORD=hush/+="},
		{name: "librdkafka has no escapes", text: "metadata.broker.list=a:1\nsecurity.protocol=sasl_ssl\nsasl.mechanisms=PLAIN\nsasl.username=u\nsasl.password=hush\\n\\user#\\\nssl.ca.location=probe\n",
			same: isPlain + `SASL_PASSWORD=hush\n\user#\`},
		{name: "Event Hubs", text: plainLogin + `username="$ConnectionString" password="Endpoint=sb://n/;SharedAccessKey=hush=";`,
			same: isEncrypted + "SASL_MECHANISM=PLAIN | SASL_USER=$ConnectionString | SASL_PASSWORD=Endpoint=sb://n/;SharedAccessKey=hush="},
		{name: "from Windows, in several lines", text: "\ufeff" + strings.ReplaceAll(plainLogin+"\\\n   username=\"u\" \\\n\tpassword=\"hush\" ;  \n", "\n", "\r\n"),
			same: isPlain + "SASL_PASSWORD=hush"},
		{name: "escapes of both layers", text: plainLogin + `username\=u password="hush \\" \\\\ \u00b2";`, same: isPlain + `SASL_PASSWORD=hush " \ ²`},
		{name: "Java reads UTF-8 as Latin-1", text: plainLogin + `username=u password="hushä\u00e4";`, same: isPlain + "SASL_PASSWORD=hushÃ¤ä", warning: "as Latin-1"},
		{name: "librdkafka does not", text: overSASL + "sasl.mechanism=PLAIN\nsasl.username=u\nsasl.password=hushä", same: isPlain + "SASL_PASSWORD=hushä"},
		{name: "Latin-1", text: plainLogin + "username=u password=\"hush\xb2\";", same: isPlain + "SASL_PASSWORD=hush²"},
		{name: "other separators", text: "! comment \\\nbootstrap.servers : a\\:1,\\\n  b:2\n  security.protocol   SSL\n", same: "BROKERS=a:1,b:2 | TLS=on"},
		{name: "SCRAM", text: overSASL + "sasl.mechanism=SCRAM-SHA-512\nsasl.kerberos.service.name=kafka\nsasl.jaas.config=" + security + `scram.ScramLoginModule required username="u" password="hush";`,
			same: isEncrypted + "SASL_MECHANISM=SCRAM-SHA-512 | SASL_USER=u | SASL_PASSWORD=hush"},
		{name: "MSK", text: mskLogin + ";\nsasl.client.callback.handler.class = software.amazon.msk.auth.iam.IAMClientCallbackHandler", variables: "!AWS_REGION=us-east-1", same: isMSK},
		{name: "MSK by OAUTHBEARER", text: tokenLogin + ";\nsasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler",
			variables: "BROKERS=b-1.x.c2.kafka.eu-west-1.amazonaws.com:9098", same: isMSK},
		{name: "MSK with a profile", text: mskLogin + `awsProfileName="p" awsDebugCreds=true;`, variables: "!AWS_PROFILE=p", same: isMSK},
		{name: "OAuth", text: tokenLogin + "clientId='c' scope='s' clientSecret='hush' extension_logicalCluster='lkc-1' extension_identityPoolId='p';\nsasl.oauthbearer.token.endpoint.url=https://idp/t\n" +
			"sasl.login.callback.handler.class=" + security + "oauthbearer.secured.OAuthBearerLoginCallbackHandler\nsasl.login.connect.timeout.ms=15000",
			same: isToken + "SASL_TOKEN_URL=https://idp/t | SASL_CLIENT_ID=c | SASL_CLIENT_SECRET=hush | SASL_SCOPES=s | SASL_EXTENSIONS=logicalCluster=lkc-1,identityPoolId=p"},
		{name: "OAuth, librdkafka", text: overSASL + "sasl.mechanisms=OAUTHBEARER\nsasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=c\nsasl.oauthbearer.client.secret=hush\nsasl.oauthbearer.token.endpoint.url=https://idp/t\nsasl.oauthbearer.extensions=a=b",
			same: isToken + "SASL_TOKEN_URL=https://idp/t | SASL_CLIENT_ID=c | SASL_CLIENT_SECRET=hush | SASL_EXTENSIONS=a=b"},
		{name: "OAuth, Strimzi", text: tokenLogin + `oauth.client.id="c" oauth.client.secret="hush" oauth.token.endpoint.uri="https://idp/t";` + "\nsasl.login.callback.handler.class=io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler",
			same: isToken + "SASL_TOKEN_URL=https://idp/t | SASL_CLIENT_ID=c | SASL_CLIENT_SECRET=hush"},
		{name: "Strimzi with a CA and an audience", text: tokenLogin + `oauth.client.id=c oauth.client.secret=hush oauth.token.endpoint.uri="https://idp/t" oauth.audience=kafka ` +
			`oauth.ssl.truststore.location="DATA/trust.p12" oauth.ssl.truststore.password=hush2 oauth.ssl.truststore.type=PKCS12 oauth.ssl.endpoint.identification.algorithm=HTTPS;`,
			same: isClient + "SASL_AUDIENCE=kafka | SASL_OAUTH_CA_FILE=DATA/trust.p12 | SASL_OAUTH_CA_PASSWORD=hush2"},
		{name: "Strimzi with its defaults written out", text: tokenLogin + `oauth.client.id=c oauth.client.secret=hush oauth.token.endpoint.uri="https://idp/t" ` +
			`oauth.client.credentials.grant.type=client_credentials oauth.include.accept.header=true;`, same: isClient},
		{name: "Java with the endpoint's CA", text: tokenLogin + `clientId=c clientSecret=hush ssl.truststore.location="DATA/trust.jks";` + "\nsasl.oauthbearer.token.endpoint.url=https://idp/t",
			same: isClient + "SASL_OAUTH_CA_FILE=DATA/trust.jks"},
		{name: "librdkafka with the endpoint's CA", text: tokenLogin + "clientId=c clientSecret=hush;\nsasl.oauthbearer.token.endpoint.url=https://idp/t\nhttps.ca.location=DATA/root.pem",
			same: isClient + "SASL_OAUTH_CA_FILE=DATA/root.pem"},
		{name: "variables replace a login with a CA and an audience", text: tokenLogin + `oauth.audience=kafka oauth.ssl.truststore.location="DATA/absent.p12" oauth.ssl.truststore.password=hush2;`,
			variables: "SASL_TOKEN_URL=https://idp/t | SASL_CLIENT_ID=c | SASL_CLIENT_SECRET=hush", same: isClient, warning: "set UPSTREAM_SASL_AUDIENCE"},
		{name: "a token in a file", text: tokenLogin + ";\nsasl.oauthbearer.token.endpoint.url=file:///run/token", same: isToken + "SASL_TOKEN_FILE=/run/token"},
		{name: "Kerberos is the default", text: overSASL + "sasl.kerberos.service.name=k\nsasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=\"DATA/root.der\" principal=\"u/h@R\";",
			same: isEncrypted + "SASL_MECHANISM=GSSAPI | SASL_USER=u/h | SASL_KERBEROS_REALM=R | SASL_KERBEROS_SERVICE=k | SASL_KERBEROS_KEYTAB_FILE=DATA/root.der"},
		{name: "a ticket cache", text: overSASL + "sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true principal=\"u@R\";", variables: "!KRB5CCNAME=FILE:DATA/root.der",
			same: isEncrypted + "SASL_MECHANISM=GSSAPI | SASL_USER=u | SASL_KERBEROS_REALM=R | SASL_KERBEROS_CCACHE_FILE=DATA/root.der"},
		{name: "stores", text: keyStore + "ssl.key.password=hush2\nssl.truststore.location=DATA/trust.p12\nssl.truststore.password=hush3\nssl.truststore.type=pkcs12\nssl.enabled.protocols=TLSv1.3\nssl.protocol=TLSv1.3\nssl.provider=",
			same: isEncrypted + "TLS_CERT_FILE=DATA/keys.jks | TLS_STORE_PASSWORD=hush1 | TLS_KEY_PASSWORD=hush2 | TLS_CA_FILE=DATA/trust.p12 | TLS_CA_PASSWORD=hush3 | TLS_MIN_VERSION=1.3"},
		{name: "PEM files", text: overTLS + "ssl.ca.location=DATA/root.pem\nssl.certificate.location=DATA/chain.pem\nssl.key.location=DATA/aes.key\nssl.key.password=hush\\t",
			same: isEncrypted + `TLS_CA_FILE=DATA/root.pem | TLS_CERT_FILE=DATA/chain.pem | TLS_KEY_FILE=DATA/aes.key | TLS_KEY_PASSWORD=hush\t`},
		{name: "PEM in the file", text: overTLS + "ssl.keystore.type=PEM\nssl.keystore.key=-----BEGIN PRIVATE KEY----- \\\n hush \\\n -----END PRIVATE KEY-----\nssl.keystore.certificate.chain=-----BEGIN CERTIFICATE----- x -----END CERTIFICATE-----",
			same: isEncrypted + "TLS_CERT_FILE=HERE/client.properties | TLS_KEY_FILE=HERE/client.properties"},
		{name: "a key store without a key", text: overTLS + "ssl.keystore.location=DATA/trust.jks\nssl.keystore.password=changeit\nssl.key.password=hush", same: "BROKERS=a:1 | TLS=on", warning: "holds no private key"},
		{name: "the same in PKCS12", text: overTLS + "ssl.keystore.location=DATA/trust.p12\nssl.keystore.password=changeit", same: "BROKERS=a:1 | TLS=on", warning: "holds no private key"},
		{name: "a folder of CAs", text: overTLS + "ssl.ca.location=DATA", same: isEncrypted + "TLS_CA_FILE=DATA"},
		{name: "Java's own implementations", text: overTLS + "ssl.provider=SunJSSE\nssl.engine.factory.class=" + security + "ssl.DefaultSslEngineFactory", same: "BROKERS=a:1 | TLS=on"},
		{name: "options of Kerberos beside a password", text: plainLogin + `serviceName="kafka" useTicketCache=true username=u password=hush;`, same: isPlain + "SASL_PASSWORD=hush"},
		{name: "a store beside the file", text: overTLS + "ssl.truststore.location=beside.jks", same: isEncrypted + "TLS_CA_FILE=HERE/beside.jks"},
		{name: "no endpoint identification", text: overTLS + "ssl.endpoint.identification.algorithm=", same: isEncrypted + "TLS_VERIFY=chain", warning: "is from ssl.endpoint.identification.algorithm"},
		{name: "the protocol leaves TLS out", text: "bootstrap.servers=a:1\nssl.truststore.location=/gone\nssl.cipher.suites=x", same: "BROKERS=a:1", warning: "so nothing is encrypted"},
		{name: "the protocol leaves SASL out", text: overTLS + "sasl.username=u\nsasl.password=hush", same: "BROKERS=a:1 | TLS=on", warning: "so Oncegate does not log in"},

		{name: "variables win", text: plainLogin + "username=x password=hush1;", variables: "BROKERS=b:2 | SASL_USER=u | SASL_MECHANISM=SCRAM-SHA-256",
			same: "BROKERS=b:2 | TLS=on | SASL_MECHANISM=SCRAM-SHA-256 | SASL_USER=u | SASL_PASSWORD=hush1"},
		{name: "a password's file wins", text: plainLogin + "username=u password=\"${file:/hush:p}\";\nconfig.providers=file", variables: "SASL_PASSWORD_FILE=DATA/root.pem", same: isPlain + "SASL_PASSWORD_FILE=DATA/root.pem"},
		{name: "another kind of login wins", text: plainLogin + "username=u password=hush;", variables: "SASL_MECHANISM=OAUTHBEARER | SASL_TOKEN_FILE=/t", same: isToken + "SASL_TOKEN_FILE=/t"},
		{name: "a command wins over a class", text: tokenLogin + ";\nsasl.login.callback.handler.class=com.google.cloud.hosted.kafka.auth.GcpLoginCallbackHandler", variables: "SASL_TOKEN_COMMAND=token", same: isToken + "SASL_TOKEN_COMMAND=token"},
		{name: "no TLS wins", text: keyStore, variables: "TLS=off", same: "BROKERS=a:1", warning: "UPSTREAM_TLS=off wins"},
		{name: "a store at another place keeps its password", text: keyStore, variables: "TLS_CERT_FILE=DATA/both.p12", same: isEncrypted + "TLS_CERT_FILE=DATA/both.p12 | TLS_STORE_PASSWORD=hush1"},
		{name: "a store's password wins", text: keyStore, variables: "TLS_KEY_PASSWORD=hush2", same: isEncrypted + "TLS_CERT_FILE=DATA/keys.jks | TLS_KEY_PASSWORD=hush2"},
		{name: "a name wins", text: overTLS + "ssl.endpoint.identification.algorithm=none", variables: "TLS_SERVER_NAME=k", same: isEncrypted + "TLS_SERVER_NAME=k"},
	} {
		environ, data := withProperties(t, c.text, c.variables)
		got, warnings, err := Load(environ)
		if err != nil || (len(warnings) > 0) != (c.warning != "") || !strings.Contains(fmt.Sprint(warnings), c.warning) {
			t.Errorf("%s: %v %q", c.name, err, warnings)
			continue
		}
		want, _, err := Load(upstreamVariables(strings.ReplaceAll(c.same, "HERE", filepath.Dir(string(got.UpstreamProperties))), data))
		if want.UpstreamProperties = got.UpstreamProperties; err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		for name, value := range exact(&want) {
			if got := exact(&got)[name]; got != value {
				t.Errorf("%s: %s is %s, want %s", c.name, name, got, value)
			}
		}
		if shown := got.Values(environ) + got.Env(environ) + fmt.Sprintf("%q %+v", warnings, got.UpstreamCerts()); strings.Contains(shown, "hush") {
			t.Errorf("%s: a secret is shown: %s", c.name, shown)
		}
	}
}

// exact returns the settings for brokers as text, secrets too.
func exact(c *Config) map[string]string {
	all := make(map[string]string)
	for _, s := range settings {
		if v := reflect.ValueOf(c).Elem().FieldByName(s.field.Name); v.Kind() == reflect.String {
			all[s.name] = v.String()
		} else if strings.HasPrefix(s.name, "UPSTREAM_") {
			all[s.name] = fmt.Sprint(v.Interface())
		}
	}
	return all
}

func TestPropertiesThatAreRefused(t *testing.T) {
	t.Parallel()
	const endpoint = tokenLogin + "clientId=c clientSecret=hush;\nsasl.oauthbearer.token.endpoint.url=https://idp/t\n"
	for text, want := range map[string]string{
		endpoint + "https.ca.location=DATA/absent.pem":                           "is from https.ca.location",
		endpoint + "https.ca.location=${env:CA}\nconfig.providers=env":           "https.ca.location gets its value from config.providers",
		"bootstrap.servers=a:1\nsecurity.protocol=TLS hush":                      "security.protocol must be PLAINTEXT, SSL,",
		overTLS + "ssl.cipher.suites=TLS_AES_256_GCM_SHA384":                     "can't honour the security property ssl.cipher.suites",
		overTLS + "ssl.engine.factory.class=com.example.Spiffe":                  "can't honour the security property ssl.engine.factory.class",
		overTLS + "ssl.crl.location=/crl":                                        "can't honour the security property ssl.crl.location",
		overTLS + "ssl.trustore.location=DATA/trust.jks":                         "can't honour the security property ssl.trustore.location",
		overTLS + "security.providers=x":                                         "can't honour the security property security.providers",
		overTLS + "enable.ssl.certificate.verification=false":                    "always checks the brokers' certificates",
		overTLS + "ssl.enabled.protocols=TLSv1.1,TLSv1":                          "neither TLSv1.2 nor TLSv1.3",
		overTLS + "ssl.keystore.type=PKCS11":                                     "ssl.keystore.type must be JKS, PKCS12 or PEM",
		overTLS + "ssl.truststore.location=/gone.jks":                            "UPSTREAM_TLS_CA_FILE is from ssl.truststore.location",
		overTLS + "ssl.truststore.location=/a\\\nssl.truststore.password=hush":   "ssl.truststore.location has another property in its value",
		overTLS + "ssl.truststore.location=C:\\users\\hush":                      `line 3 has \u without four`,
		overTLS + "ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nhush\n-----END": "ssl.keystore.key is not a whole PEM text",
		overSASL + "sasl.mechanism=DIGEST-MD5":                                   "sasl.mechanism must be PLAIN,",
		overSASL + "sasl.mechanism=PLAIN":                                        "needs UPSTREAM_SASL_USER (UPSTREAM_SASL_MECHANISM is from sasl.mechanism",
		overSASL + "sasl.username=u\nsasl.password=hush":                         "it has a user, but no sasl.mechanism",
		plainLogin + "\n username=\"u\"\n password=\"hush\";":                    "does not end with a semicolon",
		plainLogin + `username="u password="hush";`:                              "a quote is not closed",
		plainLogin + `username=u password=hush hush;`:                            `must have the form name="value"`,
		plainLogin + `username=u password=hush; other required;`:                 "only one login module",
		plainLogin + `username=u password=hush tokenauth=true;`:                  "can't honour with PLAIN: tokenauth",
		plainLogin + "username=u password='${env:hush}';\nconfig.providers=env":  "config.providers, which Oncegate does not run: set UPSTREAM_SASL_PASSWORD",
		tokenLogin + ";\nsasl.login.callback.handler.class=com.example.Handler":  "can't run (com.example.Handler)",
		tokenLogin + `unsecuredLoginStringClaim_sub="u";`:                        "unsecuredLoginStringClaim_sub",
		plainLogin + "username=u password=hush;\nsasl.username=v":                "sasl.username and sasl.jaas.config differ",
		plainLogin + "username=u password=hush;\nsasl.password=hush2":            "sasl.password and sasl.jaas.config differ",
		mskLogin + `awsRoleArn="arn:aws:iam::1:role/r";`:                         "has awsRoleArn",
		mskLogin + `awsProfileName="p";`:                                         "set AWS_PROFILE",
		"bootstrap.servers=SASL_SSL://a:1":                                       "UPSTREAM_TLS=on",
		"spring.kafka.security.protocol=SSL":                                     "it has spring.kafka.security.protocol, but not security.protocol",
		"KafkaClient {\n x required password=\"hush\";\n};":                      "it is a JAAS file",
		`{"security.protocol": "SSL", "sasl.password": "hush"}`:                  "it is JSON",
		"\xfe\xed\xfe\xed\x00\x00\x00\x02hush":                                   "not a text file",
	} {
		environ, _ := withProperties(t, text, "")
		c, warnings, err := Load(environ)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: want %q, got %v", text, want, err)
		}
		if shown := fmt.Sprint(err, warnings, c.Values(environ)); strings.Contains(shown, "hush") {
			t.Errorf("%q: a secret is shown: %v", text, err)
		}
	}
}

func TestValuesNameTheProperty(t *testing.T) {
	t.Parallel()
	environ, _ := withProperties(t, plainLogin+"username=u password=hush;", "SASL_USER=other | TLS_CERT_FILE=DATA/keys.jks")
	c, _, err := Load(environ)
	if err != nil {
		t.Fatal(err)
	}
	shown := strings.Join(strings.Fields(c.Values(environ)), " ")
	for _, want := range []string{
		"UPSTREAM_BROKERS UPSTREAM_PROPERTIES_FILE: bootstrap.servers a:1", "UPSTREAM_TLS UPSTREAM_PROPERTIES_FILE: security.protocol on",
		"UPSTREAM_SASL_USER environment other", "UPSTREAM_SASL_PASSWORD UPSTREAM_PROPERTIES_FILE: sasl.jaas.config [redacted]",
		"UPSTREAM_TLS_KEY_FILE UPSTREAM_TLS_CERT_FILE /",
	} {
		if !strings.Contains(shown, want) {
			t.Errorf("%q is not in %s", want, shown)
		}
	}
}

// The system's CAs are not trusted beside those that the user names.
func TestOnlyTheNamedCAsForTheTokenEndpoint(t *testing.T) {
	t.Parallel()
	const endpoint = ";\nsasl.oauthbearer.token.endpoint.url=https://idp/t\n"
	root, err := os.ReadFile("certs/testdata/root.pem")
	if err != nil {
		t.Fatal(err)
	}
	want := x509.NewCertPool()
	want.AppendCertsFromPEM(root)
	for _, text := range []string{endpoint + "https.ca.location=DATA/root.pem", ` ssl.truststore.location="DATA/root.pem"` + endpoint} {
		environ, _ := withProperties(t, tokenLogin+"clientId=c clientSecret=hush"+text, "")
		c, _, err := Load(environ)
		if err != nil {
			t.Fatal(err)
		}
		got, err := c.TokenCAs(zap.NewNop()).Config("")
		if err != nil || !got.RootCAs.Equal(want) {
			t.Errorf("%q: other CAs, or %v", text, err)
		}
	}
	environ, _ := withProperties(t, tokenLogin+"clientId=c clientSecret=hush"+endpoint+"https.ca.pem=hush", "")
	c, _, _ := Load(environ)
	if _, err := c.TokenCAs(zap.NewNop()).Config(""); err == nil {
		t.Error("text that is no certificate is accepted")
	}
}
