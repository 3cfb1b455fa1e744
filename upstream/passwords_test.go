package upstream

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// Kafka stores a SCRAM password as it is given. Some tools normalise it before.
func TestSCRAMPasswordsInBothForms(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		given, stored string
		works         bool
	}{
		{"m²", "m²", true},
		{"m²", "m2", true},
		{"no\u00a0break", "no\u00a0break", true},
		{"tab\t🔑", "tab\t🔑", true}, // SASLprep forbids both
		{"m²", "m3", false},
		{"m2", "m²", false},
	} {
		addr := fake.Start(t, kfake.EnableSASL(), kfake.Superuser(string(sasl.ScramSHA512), user, c.stored)).ListenAddrs()[0]
		cfg, _ := configFor(t, addr)
		cfg.SASL = sasl.Config{Mechanism: sasl.ScramSHA512, User: user, Password: sasl.FixedSecret(c.given)}
		dialer := NewDialer(cfg)
		for range 2 {
			if _, err := connect(t, dialer, addr); (err == nil) != c.works {
				t.Errorf("%q for %q: %v", c.given, c.stored, err)
			}
		}
	}
}

// A secret is sent as it is. If the broker refuses it, the error names the likely cause.
func TestDoubtfulSecrets(t *testing.T) {
	t.Parallel()
	sent := make(chan string, 2)
	refusing := answering(t, nil, func(req *kmsg.SASLAuthenticateRequest, resp *kmsg.SASLAuthenticateResponse) {
		sent <- string(req.SASLAuthBytes)
		resp.ErrorCode = wire.SASLAuthenticationFailed
	})
	refused := func(login sasl.Config, secret, want string) {
		t.Helper()
		cfg, _ := configFor(t, refusing)
		cfg.SASL = login
		_, err := connect(t, NewDialer(cfg), refusing)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: want %q, got %v", secret, want, err)
		}
		if secret != "" && !strings.Contains(<-sent, secret) {
			t.Errorf("%q was not sent as it is", secret)
		}
	}
	for password, want := range map[string]string{
		"hush\n":       "the password ends with a newline",
		"hush\r":       "carriage return",
		"hush\nhush":   "has a newline in it",
		`"hush"`:       "is in quotes",
		"hush ":        "ends with a space",
		"{{ hush }}":   "placeholder",
		"hush\u200bx":  "invisible character",
		`{hush"$<=>';`: "check UPSTREAM_SASL_USER",
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="hush";`: "JAAS line",
	} {
		refused(sasl.Config{Mechanism: sasl.Plain, User: user, Password: sasl.FixedSecret(password)}, password, want)
	}
	file := filepath.Join(t.TempDir(), "token")
	for token, want := range map[string]string{"{\n \"access_token\": \"hush\"\n}": "the token is a whole JSON document", "Bearer hush": "the word Bearer"} {
		writeFile(t, file, token)
		refused(sasl.Config{Mechanism: sasl.OAuthBearer, Token: sasl.TokenFromFile(file)}, token, want)
		refused(sasl.Config{Mechanism: sasl.OAuthBearer, Token: sasl.TokenFromCommand("cat " + file)}, "", strings.TrimPrefix(want, "the token "))
	}
}

func TestFormsOfASecretsFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	for _, text := range []string{"a b ", "a b \r\n", "\ufeffa b \n", "\xff\xfea\x00 \x00b\x00 \x00\r\x00\n\x00"} {
		writeFile(t, file, text)
		if got, err := sasl.SecretFile(file)(); got != "a b " {
			t.Errorf("%q gives %q, %v", text, got, err)
		}
	}
}
