package properties

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"
)

// The results are those of java.util.Properties, with the values trimmed as Kafka does it.
func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]File{
		"a=1\nb : 2\nc 3\nd\ne==\n":       {"a": "1", "b": "2", "c": "3", "d": "", "e": "="},
		"a=1\na=2":                        {"a": "2"},
		"# a=1 \\\nb=2 # 3\n  ! c=4":      {"b": "2 # 3"},
		"a=1\\\n   2 \\\n#3\nb=\\\\\nc=":  {"a": "12 #3", "b": `\`, "c": ""},
		"a=1\\\n\nb=2\\":                  {"a": "1", "b": "2"},
		"a=1\\ \nb=2":                     {"a": "1", "b": "2"},
		"\\\n#a=1":                        {},
		`a\ \=b=\q\t\ud83d\udd11`:         {"a =b": "q\t🔑"},
		`a=\\ud83d\\udd11 \\\uD83D\uDD11`: {"a": `\ud83d\udd11 \🔑`},
		"a=${b}${\nb=${HOME}":             {"a": "${b}${", "b": "${HOME}"},
		"\\\nsasl.password=x\\y":          {"sasl.password": `x\y`},
		"a\\\n  b=1\n=2\n: 3":             {"ab": "1"},
		"a=1 \\\n sasl.password=x\\\\y":   {"a": `1 sasl.password=x\y`},
		"sasl.password=x\\u\\\na=1":       {"sasl.password": `x\u\`, "a": "1"},
	} {
		if got, err := Parse([]byte(text)); err != nil || !maps.Equal(got, want) {
			t.Errorf("%q gives %q, %v", text, got, err)
		}
	}
}

func TestErrorsNameTheLineButNoValue(t *testing.T) {
	t.Parallel()
	for _, value := range []string{`secret\user`, `secret\u12`, `secret\ud83d`, `secret\ud83d\u0041`, `secret\udd11`} {
		_, err := Parse([]byte("# a\nb=1\\\n2\nc=" + value))
		if text := fmt.Sprint(err); !strings.HasPrefix(text, "line 4 ") || !strings.Contains(text, "surrogate pair") || strings.Contains(text, "secret") {
			t.Errorf("%s: %v", value, err)
		}
	}
}

func TestUTF16WithoutAMarkIsRefusedByName(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(path, []byte("a\x00=\x001\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if faults := Read(path, nil).Faults; !strings.Contains(fmt.Sprint(faults), "UTF-16") {
		t.Error(faults)
	}
}

// Any password comes through the escapes of a JAAS line and of the file, wherever the line is broken.
func TestAnyPasswordInAJAASLine(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		password := rapid.OneOf(rapid.String(), rapid.StringOf(rapid.RuneFrom([]rune("\\\"' ;=#/*\n1u")))).Draw(t, "password")
		quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(password)
		text := jaas + "="
		for _, c := range utf16.Encode([]rune(`a.Module required password="` + quoted + `";`)) {
			text += rapid.SampledFrom([]string{"", "", "", "\\\n\t "}).Draw(t, "break")
			switch {
			case c == '\\':
				text += `\\`
			case c > ' ' && c < 0x7f:
				text += string(rune(c))
			default:
				text += fmt.Sprintf(`\u%04x`, c)
			}
		}
		file, err := Parse([]byte(text))
		if _, options, jaasErr := parseJAAS(file[jaas]); err != nil || jaasErr != nil || options["password"] != password {
			t.Fatalf("%s gives %q, %v, %v", text, options, err, jaasErr)
		}
	})
}

// A file may hold anything. Reading it never panics, and each setting names the property that gave it.
func FuzzRead(f *testing.F) {
	const login = "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n"
	f.Add(login + jaas + `=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
		oauth.token.endpoint.uri="https://idp.test" oauth.audience="a" oauth.ssl.truststore.certificates="-----END \\n";`)
	f.Add(login + "sasl.oauthbearer.token.endpoint.url=https://idp.test\nhttps.ca.location=ca.pem\nssl.key.password=\\u00e4")
	path := filepath.Join(f.TempDir(), "client.properties")
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		settings := Read(path, nil)
		for name := range settings.Values {
			if settings.From[name] == "" {
				t.Errorf("%s comes from no property", name)
			}
		}
		if file, err := Parse([]byte(text)); err == nil {
			file.Inline(InlineTokenCA...)
		}
	})
}
