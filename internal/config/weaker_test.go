package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/config/certs"
)

// Each of these files asks for more security than a plain reading gives.
func TestHiddenSecurityPropertiesAreRefused(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"\u00a0\u00a0security.protocol=SSL":                                 "no-break space",
		"security.protocol=PLAINTEXT\n\u200bsecurity.protocol=SSL":          "no-break space",
		`"security.protocol": "SASL_SSL",`:                                  "quotes",
		"security.protocol=SSL\n'ssl.ca.location': 'DATA/root.pem'":         "around ssl.ca.location",
		"-X security.protocol=SSL":                                          "nothing before it",
		"export KAFKA_SECURITY_PROTOCOL=SSL":                                "nothing before it",
		"client.id=x\\\nsecurity.protocol=SSL":                              "client.id has another property in its value",
		`client.id=x\nsecurity.protocol=SSL`:                                "client.id has another property in its value",
		"security.protocol=SSL\nacks=all\\\nssl.truststore.location=t":      "acks has another property in its value",
		"security.protocol=SSL\nssl.ca.location=a ssl.key.password hush":    "another property in its value",
		"sasl.jaas.config=a.B required;\\\nsecurity.protocol=SASL_SSL":      "another property in its value",
		"secutiry.protocol=SSL":                                             "did you mean security.protocol",
		"[prod]\nsecurity.protocol=SSL\n[dev]\nsecurity.protocol=PLAINTEXT": "several sections",
	} {
		environ, _ := withProperties(t, "bootstrap.servers=a:1\n"+line, "")
		c, _, err := Load(environ)
		if said := fmt.Sprint(err); !strings.Contains(said, want) || strings.Contains(said+c.Values(environ), "hush") {
			t.Errorf("%q: want %q, got %v", line, want, err)
		}
	}
	for _, line := range []string{
		"client.id=a\rsecurity.protocol=SSL\r\n", "# Java ends a line here\rsecurity.protocol=SSL",
		"[kafka]\nsecurity.protocol=SSL\n# security.protocol=PLAINTEXT\nschema.registry.ssl.truststore.location=x\nschema.registry.url=https://ssl.ca.example:1",
	} {
		environ, _ := withProperties(t, "bootstrap.servers=a:1\n"+line, "")
		if c, _, err := Load(environ); err != nil || !c.UpstreamTLS {
			t.Errorf("%q: TLS is %v, %v", line, c.UpstreamTLS, err)
		}
	}
}

func TestNoLoginWinsOverTheFile(t *testing.T) {
	t.Parallel()
	for _, word := range []string{"none", "OFF", `"false" # clients log in`} {
		environ, _ := withProperties(t, plainLogin+"username=u password=hush;", "SASL_MECHANISM="+word)
		c, warnings, err := Load(environ)
		if err != nil || warnings != nil || c.UpstreamSASLMechanism != "" || c.UpstreamSASLPassword != "" || !c.UpstreamTLS {
			t.Errorf("%s: mechanism %q, %q, %v", word, c.UpstreamSASLMechanism, warnings, err)
		}
		if shown := strings.Join(strings.Fields(c.Values(environ)), " "); !strings.Contains(shown, "UPSTREAM_SASL_MECHANISM environment (") {
			t.Errorf("%s: its source is not shown", word)
		}
	}
}

func TestValuesThatMayAskForMore(t *testing.T) {
	t.Parallel()
	cases := map[string]string{
		"IDEMPOTENCY_STORE=redis://r?ssl":             "on or off",
		"IDEMPOTENCY_STORE=redis://r?tls=":            "on or off",
		"IDEMPOTENCY_STORE=redis://r?ssl=off&ssl=on":  "both on and off",
		"IDEMPOTENCY_STORE=redis://r?ssl=off&tls=on":  "both on and off",
		"IDEMPOTENCY_STORE=redis://r:1 -a s3cr3t":     "IDEMPOTENCY_STORE_PASSWORD",
		"IDEMPOTENCY_STORE=redis://r:1?secret=s3cr3t": "IDEMPOTENCY_STORE_PASSWORD",
	}
	for _, prefix := range []string{"kafka+tls", "kafkas", "SASL_TLS", "SASL", "CLIENT_SECURE", "mtls"} {
		cases["UPSTREAM_BROKERS="+prefix+"://a:1"] = "may ask for TLS or a login"
	}
	for _, name := range []string{"LISTEN_SASL_FILE", "LISTEN_TLS_CLIENT_CA_FILE", "UPSTREAM_TLS", "UPSTREAM_SASL_MECHANISM", "UPSTREAM_PROPERTIES_FILE", "IDEMPOTENCY_STORE"} {
		cases[name+"= # later"] = "only a comment"
	}
	for _, name := range []string{"UPSTREAM_SASL_USER", "UPSTREAM_SASL_MECHANISM", "UPSTREAM_SASL_CLIENT_ID", "UPSTREAM_TLS"} {
		cases[name+`=a.PlainLoginModule required username="u" password="s3cr3t";`] = name + " can't be used"
	}
	for set, want := range cases {
		environ := []string{"UPSTREAM_BROKERS=a:1", set}
		c, _, err := Load(environ)
		if said := fmt.Sprint(err); !strings.Contains(said, want) || strings.Contains(said+c.Values(environ), "s3cr3t") {
			t.Errorf("%s: %s; want %s", set, said, want)
		}
	}
	// The releases take these, or they ask for nothing.
	for _, set := range []string{"IDEMPOTENCY_STORE=redis://r:1?cluster", "IDEMPOTENCY_KEYS=# later", "UPSTREAM_BROKERS=INTERNAL://a:1"} {
		if _, _, err := Load([]string{"UPSTREAM_BROKERS=a:1", set}); err != nil {
			t.Errorf("%s: %v", set, err)
		}
	}
}

// A shell makes such a file of <(command). It can be read only once.
func TestPropertiesFromAPipe(t *testing.T) {
	t.Parallel()
	pem, err := os.ReadFile("certs/testdata/root.pem")
	if err != nil {
		t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprint(w, overTLS+"ssl.ca.pem="+strings.ReplaceAll(string(pem), "\n", " "))
	w.Close()
	environ := []string{fmt.Sprint("UPSTREAM_PROPERTIES_FILE=/dev/fd/", r.Fd())}
	c, _, err := Load(environ)
	if shown := strings.Join(strings.Fields(c.Values(environ)), " "); err != nil || !strings.Contains(shown, "security.protocol on") {
		t.Errorf("TLS is not shown as on: %v", err)
	}
	client := certs.NewClient("UPSTREAM_TLS", certs.Files{CAFile: string(c.UpstreamTLSCAFile)}, nil)
	if _, err := client.Config("kafka"); err != nil {
		t.Error(err)
	}
}
