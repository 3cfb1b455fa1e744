package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"
)

func loadRules(rules string, more ...string) (Config, string, error) {
	c, warnings, err := Load(append([]string{"UPSTREAM_BROKERS=a:1", "IDEMPOTENCY_KEYS=" + rules}, more...))
	return c, strings.Join(warnings, "\n"), err
}

func TestRulesHavePartsAndOptions(t *testing.T) {
	t.Parallel()
	c, _, err := loadRules("a json:order.id+record-key enforce missing=reject window=1d12h conflict=reject; b header:id observe conflict=drop missing=store")
	want := Rules{
		{Topics: "a", By: "parts", Parts: "json:order.id+record-key", Enforce: true, Window: 36 * time.Hour, RejectConflicts: true, RejectMissing: true},
		{Topics: "b", By: "header", Header: "id", DropConflicts: true},
	}
	if err != nil || len(c.IdempotencyKeys) != 2 || c.IdempotencyKeys[0] != want[0] || c.IdempotencyKeys[1] != want[1] {
		t.Errorf("%#v, %v", c.IdempotencyKeys, err)
	}
}

func TestRulesAsPeopleTypeThem(t *testing.T) {
	t.Parallel()
	for want, forms := range map[string][]string{
		"a json:Id enforce window=7d": {
			"a json:Id enforce window=1w", "a JSON:Id ENFORCE Window=7D", "a\tjson:Id  Enforce window = 168h\r\n", "a json:Id enforce window=7days",
			"a json:Id enforce window=7 days", `"a json:Id enforce window=7d"`, " 'a json:Id enforce window=7d'\r", "\ufeffa json:Id enforce window=7d;",
			"# b key; c key\n  # more\na json:Id enforce window=7d # it's new; really", "a json:Id enforce window=7d;# new", "a\u00a0json:Id enforce window=7d",
		},
		"a header:x+header:y observe window=1d12h conflict=reject": {
			"a header:x + header:y observe window=36h,conflict=reject", "a Header:x+ HEADER:y observe conflict=REJECT, window=1.5d",
		},
		"a json:id enforce compare=json:Sum+record-key conflict=reject": {
			"a json:id enforce conflict=reject, Compare = JSON:Sum + Record-Key",
		},
		"a json:id enforce precaution=on":          {"a json:id enforce Precaution = ON"},
		"a header:id enforce precaution=off":       {"a header:id enforce precaution=off"},
		"a record-key enforce compacted=enforce":   {"a record-key enforce Compacted = ENFORCE"},
		"a* key enforce dead-letter=Left.Out":      {"a* key enforce Dead-Letter = Left.Out"},
		"*,!b key observe window=7d dead-letter=b": {"*,!b key observe dead-letter=b, window=7 days"},
		"a timestamp+header:device enforce":        {"a Timestamp + header:device enforce"},
		"a json:device+timestamp enforce":          {"a json:device + Timestamp enforce"},
		"a cloudevents observe":                    {"a CloudEvents observe"},
		"a content enforce window=1m30s":           {"a Content enforce window=90s"},
		// These were accepted before.
		"enforce header:#id observe": {"enforce header:#id observe"},
		"a header:x=y enforce":       {"a\r header:x=y enforce"},
	} {
		for _, form := range append(forms, want) {
			if c, warnings, err := loadRules(form); err != nil || warnings != "" || c.IdempotencyKeys.String() != want {
				t.Errorf("%q: %q, want %q; %v %s", form, c.IdempotencyKeys, want, err, warnings)
			}
		}
	}
}

func TestAWrongRuleIsToldWhatToWrite(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]string{
		`orders\..* json:id enforce`:                        "write for example orders.*",
		`^orders json:id enforce`:                           "write for example orders",
		`(a|b) json:id enforce`:                             "write for example a,b",
		`.+ json:id enforce`:                                "write for example *",
		`^(?!a).* json:id enforce`:                          "and ! to exclude",
		`"a" json:id enforce`:                               "no quotes: write a json:id enforce",
		`'a','b' “json:id” enforce window="7d"`:             "no quotes: write a,b json:id enforce window=7d",
		`"a key enforce`:                                    "no quotes: write a key enforce",
		`a json:"id" enforce`:                               "write json:id",
		`a header:"id" enforce window=1h`:                   "write header:id",
		`a json:$.id enforce`:                               "write json:id",
		`a header:x+json:$.id enforce`:                      "write header:x+json:id",
		`a json:id window=7d enforce`:                       "wrong order: write a json:id enforce window=7d",
		`a enforce json:id`:                                 "wrong order: write a json:id enforce",
		`window=7d a json:id enforce`:                       "wrong order: write a json:id enforce window=7d",
		`a json:id window=7d`:                               "lacks observe or enforce: write a json:id observe window=7d",
		"a json:id enforce\nwindow=7d":                      "rule 2: window=7d stands alone",
		`a json:id enforce,window=7d`:                       "separate options by spaces",
		`a json:id json:b enforce`:                          "a rule has three words",
		`a key enforce, b key enforce`:                      "rules by semicolons",
		`a key enforce b key enforce`:                       "rules by semicolons",
		`a json:id enforce compare=`:                        "compare= names nothing",
		`a json:id enforce compare=sum`:                     "write json:sum",
		`a json:id enforce compare=json:$.sum`:              "write json:sum",
		`a json:id enforce compare="json:sum"`:              "no quotes: write a json:id enforce compare=json:sum",
		`a json:id enforce compare=json:a,json:b`:           "as in compare=json:a+json:b",
		`a json:id enforce compare=protobuf:1`:              "in another format",
		`a header:id enforce compare=avro:sum`:              "compare=avro:sum needs the schemas",
		`a key enforce compare=json:sum`:                    "compare= has no effect",
		`a json:id enforce ignore=`:                         "ignore= names nothing",
		`a json:id enforce ignore=at`:                       "write json:at",
		`a json:id enforce ignore=json:a,json:b`:            "as in ignore=json:a+json:b",
		`a json:id enforce ignore=content`:                  "it takes only json:PATH",
		`a json:id enforce ignore=header:x-*`:               "header:* for all",
		`a protobuf:1 enforce ignore=json:at`:               "reads another format",
		`a key enforce ignore=json:at`:                      "ignore= has no effect",
		`a json:id enforce ignore=json:at compare=json:sum`: "exclude each other",
		`a json:id enforce ignored=json:at`:                 "did you mean ignore=json:at?",
		`a json:id enforce compares=json:sum`:               "did you mean compare=json:sum?",
		`a json:id enforce ttl=7d`:                          `"ttl" is not an option: use window=TIME`,
		`a json:id enforce windw=7d`:                        "did you mean window=7d?",
		`a json:id enforce on_conflict=reject`:              "did you mean conflict=reject?",
		`a json:id enforce window=1d WINDOW=2d`:             "has window= twice",
		`a json:id enforce window=7`:                        "7 has no unit",
		`a json:id enforce window=1M`:                       "minutes or months",
		`a json:id enforce window=`:                         "is not a time such as",
		`a json:id enforce window=0s`:                       "from 1ms to 3650d",
		`a json:id enforce window=-1h`:                      "from 1ms to 3650d",
		`a json:id enforce window=99999999999999d`:          "too long",
		`a json:id enforce conflict=store`:                  "write conflict=drop or conflict=reject",
		`a json:id enforce missing=drop`:                    "write missing=store or missing=reject",
		`a header:id+content enforce conflict=drop`:         "includes the content",
		`a key enforce conflict=reject`:                     "includes the content",
		`a content enforce window=1m missing=reject`:        "every record has content",
		`a content enforce`:                                 "or window= in the rule",
		`a timestamp enforce`:                               "as in timestamp+content",
		`a json:id enforce compacted=enforce`:               "applies to compacted topics anyway",
		`a key enforce dead-letter=`:                        "name one topic",
		`a key enforce dead-letter`:                         "name one topic",
		`a key enforce dead-letter=b-*`:                     "name one topic",
		`a key enforce dead-letter=..`:                      "name one topic",
		`a key enforce dead-letter=1 b`:                     `"b" is not an option`,
		`a key enforce dead-letter=__consumer_offsets`:      "belongs to Kafka",
		`a,b key enforce dead-letter=b`:                     "such as b-skipped",
		`a* key enforce dead-letter=a.dlq`:                  "exclude it with a*,!a.dlq",
		`a key enforce dead_letter=b`:                       "did you mean dead-letter=b?",
		`a key enforce dlq=b`:                               "did you mean dead-letter=b?",
		`a json:id enforce precaution=maybe`:                "write precaution=on, precaution=off",
		`a key enforce precaution=on`:                       "has no effect",
		`a key enforce compacted=yes`:                       "write compacted=skip or compacted=enforce",
		`a key enforce compact=enforce`:                     "did you mean compacted=enforce?",
		`a avro:id enforce`:                                 "set SCHEMA_REGISTRY_URL",
		"# all\n* key observe\na json:id enforce":           "rule 2 in line 3: it is never used, since rule 1 names * before",
	} {
		_, _, err := loadRules(rule)
		if faults, _ := err.(Faults); len(faults) != 1 || !strings.Contains(faults[0], want) {
			t.Errorf("%s: %v\nwant %s", rule, err, want)
		}
	}
}

// These rules are valid, but probably not meant.
func TestDoubtfulRulesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ topics, header, warning string }{
		{".*", "id", "write *"}, {"orders-.*", "id", "write orders-*"},
		{"a", "source+id", "write header:source+header:id"}, {"a", "source,id", "write header:source+header:id"},
	} {
		got, warnings, err := loadRules(c.topics + " header:" + c.header + " enforce")
		if r := got.IdempotencyKeys[0]; err != nil || string(r.Topics) != c.topics || r.By != "header" || r.Header != c.header || !strings.Contains(warnings, c.warning) {
			t.Errorf("%v: %#v, %q, %v", c, r, warnings, err)
		}
	}
}

// Such a rule would find no ids.
func TestABrokenHeaderNameIsRefused(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{`"id"`: "write header:id", "id.*": "regular expression"} {
		if _, _, err := loadRules("a header:" + name + " enforce"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRulesFilesAsEditorsSaveThem(t *testing.T) {
	t.Parallel()
	const text, want = "# Zahlungen für Köln\na json:größe enforce window=7d\n\nb key observe\n", "a json:größe enforce window=7d; b key observe"
	utf16 := func(order unicode.Endianness, bom unicode.BOMPolicy) string {
		encoded, _ := unicode.UTF16(order, bom).NewEncoder().String(text)
		return encoded
	}
	read := func(saved string) (Rules, error) {
		file := filepath.Join(t.TempDir(), "rules")
		if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		return ReadRules([]string{"IDEMPOTENCY_KEYS_FILE=" + file})
	}
	for _, saved := range []string{
		text, "\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), strings.ReplaceAll(text, "\n", "\r"),
		utf16(unicode.LittleEndian, unicode.UseBOM), utf16(unicode.BigEndian, unicode.UseBOM),
	} {
		if rules, err := read(saved); err != nil || rules.String() != want {
			t.Errorf("%q: %v, %v", saved, rules, err)
		}
	}
	for _, before := range []string{"", text} {
		if _, err := read(before + utf16(unicode.LittleEndian, unicode.IgnoreBOM)); !strings.Contains(fmt.Sprint(err), "UTF-16 that is damaged or has no byte order mark: save it as UTF-8") {
			t.Error(err)
		}
	}
}

func TestEveryTimeMayBeInDays(t *testing.T) {
	t.Parallel()
	if c, _, err := loadRules("", "IDEMPOTENCY_WINDOW=7d"); err != nil || c.IdempotencyWindow != 168*time.Hour {
		t.Error(c.IdempotencyWindow, err)
	}
}

func TestRegistrySettings(t *testing.T) {
	t.Parallel()
	for set, want := range map[string]string{
		"URL=https://r:8081/ USER=a PASSWORD=s3cr3t":                   "",
		"URL=http://127.0.0.1:8081/apis/ccompat/v7":                    "",
		"URL=https://r TOKEN_FILE=s3cr3t":                              "a file that exists",
		"URL=r:8081":                                                   "it must be `https://host:port`",
		"URL=https://a:s3cr3t@r":                                       "",
		"URL=https://r TOKEN_FILE=/dev/null":                           "",
		"URL=https://a:s3cr3t@r USER=a PASSWORD=b":                     "remove one of them",
		"URL=https://a:1/s3cr3t@r":                                     "move its login to SCHEMA_REGISTRY_USER",
		"URL=https://r?token=s3cr3t":                                   "can't be used",
		"URL=https://r USER=a":                                         "needs SCHEMA_REGISTRY_PASSWORD or",
		"URL=https://r PASSWORD=s3cr3t":                                "needs SCHEMA_REGISTRY_USER",
		"URL=https://r USER=a PASSWORD_FILE=s3cr3t":                    "a file that exists",
		"URL=https://r TLS_CERT_FILE=/dev/null":                        "one is set without the other",
		"URL=http://r TLS_CA_FILE=/dev/null":                           "use https://",
		"URL=https://r USER=a PASSWORD=s3cr3t PASSWORD_FILE=/dev/null": "set one of them",
	} {
		environ := strings.Fields(registryPrefix + strings.ReplaceAll(set, " ", " "+registryPrefix))
		c, warnings, err := loadRules("a avro:id enforce", environ...)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) || warnings != "" {
			t.Errorf("%s: %v %s", set, err, warnings)
		}
		if printed := fmt.Sprint(err) + c.Values(environ) + c.Env(environ); strings.Contains(printed, "s3cr3t") {
			t.Errorf("%s: the secret is printed", set)
		}
		// The variables may be meant for another program.
		if _, warnings, err := loadRules("a key enforce", environ...); err != nil || !strings.Contains(warnings, want) {
			t.Errorf("%s, not needed: %v %s", set, err, warnings)
		}
	}
	if _, warnings, _ := loadRules("", "SCHEMA_REGISTRY_URL=http://r", "SCHEMA_REGISTRY_USER=a", "SCHEMA_REGISTRY_PASSWORD=b"); !strings.Contains(warnings, "unencrypted") {
		t.Errorf("warnings: %s", warnings)
	}
}

// A rule that is accepted can be printed and read again.
func FuzzRule(f *testing.F) {
	f.Add("a,!*z header:x+json:a.b enforce window=1d12h conflict=reject")
	f.Add(`(a|b)\..* "key" window=7 days`)
	f.Fuzz(func(t *testing.T, text string) {
		rules, faults := parseRules("", text, nil)
		if len(faults) > 0 {
			return
		}
		if again, faults := parseRules("", rules.String(), nil); len(faults) > 0 || again.String() != rules.String() {
			t.Errorf("%q is printed as %q, which gives %q %v", text, rules, again, faults)
		}
	})
}

// Stored digests depend on this; see identity.Parse.
func TestTimestampBehindAHeaderIsPartOfItsName(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ identity, header, parts, warning string }{
		{"header:device+timestamp", "device+timestamp", "", "write timestamp+header:device"},
		{"header:device + Timestamp", "device+Timestamp", "", "write timestamp+header:device"},
		{"header:a+b+TIMESTAMP", "a+b+TIMESTAMP", "", "write timestamp+header:a+header:b"},
		{"header:device+Timestamp+Content", "", "header:device+Timestamp+content", "write timestamp+header:device"},
	} {
		cfg, warnings, err := loadRules("a " + c.identity + " enforce")
		if err != nil {
			t.Errorf("%s: %v", c.identity, err)
			continue
		}
		if r := cfg.IdempotencyKeys[0]; r.Header != c.header || r.Parts != c.parts || !strings.Contains(warnings, c.warning) {
			t.Errorf("%s: %#v, %s", c.identity, r, warnings)
		}
	}
}

// The advice for a line that sets the variable leads to no further error.
func TestAVariableInTheFileOfRules(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`IDEMPOTENCY_KEYS='a json:id enforce'`:                       "a json:id enforce",
		`export IDEMPOTENCY_KEYS="a json:id enforce; b key observe"`: "a json:id enforce; b key observe",
		`IDEMPOTENCY_KEYS=a json:id enforce window=7d # payments`:    "a json:id enforce window=7d",
		`IDEMPOTENCY_KEYS: "a json:id enforce"`:                      "a json:id enforce",
	} {
		_, faults := parseRules("IDEMPOTENCY_KEYS_FILE", line, nil)
		if len(faults) != 1 || !strings.HasSuffix(faults[0], ": write "+want) {
			t.Errorf("%s: %q", line, faults)
		}
		if _, faults := parseRules("IDEMPOTENCY_KEYS_FILE", want, nil); len(faults) > 0 {
			t.Errorf("%s: %q", want, faults)
		}
	}
}

// The tools print their rule in commands. Without its compare=content, a rule would compare the kind, too.
func TestARuleWithDefaultsCanBeReadAgain(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"orders json:id enforce", "orders json:id enforce compare=content", "orders json:id enforce ignore=json:at+header:*"} {
		rule, err := parseRule(text)
		if got := rule.WithDefaultsFor("orders").String(); err != nil || got != text {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
	}
}
