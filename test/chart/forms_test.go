package chart

import (
	"bytes"
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// The schema takes brokers and rules for keys in the forms that the binary takes, and refuses
// what is plainly wrong.
func TestSchemaTakesWhatTheBinaryTakes(t *testing.T) {
	t.Parallel()
	var s schema
	read(t, chartDir+"values.schema.json", json.Unmarshal, &s)
	for _, c := range []struct {
		setting   string
		value     *schema
		good, bad []string
	}{
		{
			"UPSTREAM_BROKERS", s.Properties["upstream"].Properties["brokers"],
			[]string{"kafka:9092", "kafka", "PLAINTEXT://kafka:9092", "a:9092, b:9092,", "a:9092;b:9092", " kafka:9092\r", `"kafka:9092"`, "[::1]:9092", "kafka:9092/"},
			[]string{"kafka:plain", ":9092", "kafka:9092:1", "::1"},
		},
		{
			"IDEMPOTENCY_KEYS", s.Properties["gateway"].Properties["idempotencyKeys"],
			[]string{
				"orders key enforce", "Orders KEY Enforce", "  a,b-*,!b-retry*\tjson:id  observe ", "a record-key + json:id enforce", "a HEADER:Id observe;",
				"a json:id enforce Window = 7 days, conflict=Reject", "a key enforce window=P7D missing=reject", "a key enforce # why", "# later",
				"a json:id enforce compare=json:amount+record-key conflict=reject", "a json:id enforce Compare = json:a + json:b", "a json:id enforce dead-letter=a.left-out",
				"a key enforce; b key observe", "a key enforce\nb key observe\n",
			},
			[]string{"orders key on", "orders key", "orders enforce key", "a key enforce ttl=7d", "a key enforce window=7", "a key enforce conflict=keep", "a json:id enforce compare=amount", "a json:id enforce compare=", "a key enforce b key enforce"},
		},
	} {
		pattern := regexp.MustCompile(c.value.Items.Pattern)
		for want, texts := range map[bool][]string{true: c.good, false: c.bad} {
			for _, text := range texts {
				_, _, err := config.Load([]string{"UPSTREAM_BROKERS=kafka:9092", c.setting + "=" + text})
				if chart := pattern.MatchString(text); chart != want || (err == nil) != want {
					t.Errorf("%s=%q: the chart takes it: %v; the binary says: %v", c.setting, text, chart, err)
				}
			}
		}
	}
}

func TestSchemaTakesEachKindOfID(t *testing.T) {
	t.Parallel()
	var s schema
	read(t, chartDir+"values.schema.json", json.Unmarshal, &s)
	pattern := regexp.MustCompile(s.Properties["gateway"].Properties["idempotencyKeys"].Items.Pattern)
	for _, k := range identity.Kinds() {
		for _, rule := range []string{"a " + k.Example() + "+header:b enforce", "a header:b enforce compare=" + k.Example()} {
			if !pattern.MatchString(rule) {
				t.Errorf("the chart refuses %q", rule)
			}
		}
	}
}

// The chart and the binary read the same words as LISTEN_OPEN=on, and as no login.
func TestChartKnowsTheWordsOfASwitch(t *testing.T) {
	t.Parallel()
	template, err := os.ReadFile(chartDir + "templates/gateway/_login.tpl")
	if err != nil {
		t.Fatal(err)
	}
	for setting, means := range map[string]func(config.Config) bool{
		"LISTEN_OPEN":             func(c config.Config) bool { return bool(c.ListenOpen) },
		"UPSTREAM_SASL_MECHANISM": func(c config.Config) bool { return c.UpstreamSASLMechanism == "" },
	} {
		list := regexp.MustCompile(setting + ` \(list (.*?)\)`).Find(template)
		for word := range strings.FieldsSeq("on true t yes y 1 enable enabled off false f no n 0 disable disabled none") {
			c, _, err := config.Load([]string{"UPSTREAM_BROKERS=kafka:9092", setting + "=" + word})
			if chart, binary := bytes.Contains(list, []byte(`"`+word+`"`)), err == nil && means(c); chart != binary {
				t.Errorf("%s=%s: the chart has the word: %v; the binary: %v", setting, word, chart, binary)
			}
		}
	}
}
