package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// formsOf returns a clean value for a setting, followed by other forms of it. home has a file named f.
func formsOf(s *setting, home string) []string {
	switch reflect.Zero(s.field.Type).Interface().(type) {
	case Switch:
		if s.field.Tag.Get("envDefault") == "on" {
			return []string{"off", "false", "0", "OFF", "No", "disabled"}
		}
		return []string{"on", "true", "1", "ON", "Yes", "enabled"}
	case Raising:
		return []string{"always", "ALWAYS", "Always"}
	case Choice:
		words := strings.Split(s.field.Tag.Get("accept"), ",")
		word := words[len(words)/2]
		return []string{word, strings.ToUpper(word), strings.ToLower(word), strings.ReplaceAll(word, "-", "_")}
	case time.Duration:
		return []string{"168h", "7d", "1w", "7 Days", "P7D", "604800000ms", "6d24h"}
	case Bytes:
		return []string{"1610612736", "1.5GiB", "1.5Gi", "1536Mi", "1536 mib", "1536MB", "1.610612736e+09", "1_610_612_736"}
	case int:
		return []string{"2000", "2_000", "2k", "2e+03"}
	case Port:
		return []string{"20000", ":20000"}
	case Address:
		return []string{"127.0.0.1:7000", "tcp://127.0.0.1:7000", "127.0.0.1:7000/", "127.0.0.1:7000,"}
	case Addresses:
		return []string{"a:9092,b:9092", "PLAINTEXT://a:9092,PLAINTEXT://b:9092", "a:9092, b:9092,", "a:9092 b:9092", "a,b", "[a:9092 b:9092]"}
	case IDStore:
		return []string{"redis://r:6379?cluster=on", "valkey://r:6379/?cluster=true", "REDIS://r?Cluster=1", "r:6379/0?cluster=yes", "redis-cluster://r"}
	case URLs:
		return []string{"https://a,https://b:1", "HTTPS://a/ https://b:1/,", "[https://a, https://b:1]"}
	case Words, match.Deliveries:
		return []string{"a,b", "a b", "a, b,", `"a","b"`, "[a, b]"}
	case Topics:
		return []string{"a,b-*,!b-c", "a b-* !b-c", "a, b-*, !b-c,", `["a", "b-*", "!b-c"]`, "a;b-*;!b-c", "- a\n- b-*\n- !b-c"}
	case Requests:
		return []string{"CreateTopics,DeleteTopics", "CREATE_TOPICS deletetopics,"}
	case Pairs:
		return []string{"a=1,b=2", "a = 1, b=2,"}
	case Rules:
		return []string{"a key enforce window=7d", "a KEY Enforce window=1w;"}
	}
	switch {
	case s.isPath():
		return []string{home + "/f", "~/f", "$HOME/f", "file://" + home + "/f"}
	case s.field.Tag.Get("is") == "host":
		return []string{"::1", "[::1]"}
	case strings.HasSuffix(s.name, "_URL"):
		return []string{"https://a/token"}
	}
	return []string{"some text"}
}

func isPassword(s *setting) bool {
	return strings.HasSuffix(s.name, "_PASSWORD") || strings.HasSuffix(s.name, "_SECRET")
}

// Each form of each setting gives the same configuration, warnings and faults as the clean form.
func TestEverySettingInEveryForm_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	home := t.TempDir()
	t.Setenv("HOME", home)
	if err := os.WriteFile(filepath.Join(home, "f"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	type result struct {
		c    Config
		said string
	}
	for i := range settings {
		s := &settings[i]
		load := func(value string) result {
			environ := []string{"UPSTREAM_BROKERS=a:1", s.name + "=" + value}
			c, warnings, err := Load(environ)
			return result{c, fmt.Sprint(warnings, err, c.Env(environ))}
		}
		forms := formsOf(s, home)
		want, unset := load(forms[0]), load("")
		if reflect.DeepEqual(want, unset) || strings.Contains(want.said, s.name+`="`) {
			t.Errorf("%s=%s is not read: %s", s.name, forms[0], want.said)
		}
		if isPassword(s) {
			const exact = ` "a # b"` + "\r"
			if got := reflect.ValueOf(load(exact).c).Field(i).String(); got != exact {
				t.Errorf("%s is changed to %q", s.name, got)
			}
			continue
		}
		last := forms[len(forms)-1]
		forms = append(forms[1:], `"`+forms[0]+`"`, " '"+last+"'\r", "\ufeff"+forms[0]+" \r", last+"\n")
		if s.isFreeText() {
			forms = append(forms, `"`+last+`" # a comment`)
		} else if !strings.HasSuffix(s.name, "_COMMAND") {
			forms = append(forms, last+" # a comment")
		}
		for _, form := range forms {
			if got := load(form); !reflect.DeepEqual(got, want) {
				t.Errorf("%s=%q differs from the clean form: %.300s", s.name, form, got.said)
			}
		}
		for _, empty := range []string{`""`, " \r"} {
			if !reflect.DeepEqual(load(empty), unset) {
				t.Errorf("%s=%q is not as unset", s.name, empty)
			}
		}
	}
}

func TestOtherWords(t *testing.T) {
	t.Parallel()
	for set, want := range map[string]string{
		"LOG_LEVEL=WARNING": "LOG_LEVEL=warn", "LOG_FORMAT=text": "LOG_FORMAT=console", "STATUS_PAGE=false": "STATUS_PAGE=off",
		"LISTEN_TLS_MIN_VERSION=TLSv1.3": "LISTEN_TLS_MIN_VERSION=1.3", "QUIT_ADDRESS=off": "QUIT_ADDRESS=", "IDEMPOTENCY_KEYS=none": "IDEMPOTENCY_KEYS=",
		"UPSTREAM_SASL_MECHANISM=NONE": "UPSTREAM_SASL_MECHANISM=", "ADMIN_ADDRESS=http://*:9191/": "ADMIN_ADDRESS=:9191",
		"LISTEN_ADDRESS=PLAINTEXT://localhost:1": "LISTEN_ADDRESS=localhost:1", "IDEMPOTENCY_DELIVERY_HEADERS=a,#b": "IDEMPOTENCY_DELIVERY_HEADERS=#b,a",
		"STAMP_EXCEPT=none": "STAMP_EXCEPT=", "STAMP_EXCEPT=[]": "STAMP_EXCEPT=", "STAMP_EXCEPT='*'": "STAMP_EXCEPT=*",

		"IDEMPOTENCY_STORE=valkeys://r/2/":                    "IDEMPOTENCY_STORE=rediss://r:6379/2",
		"IDEMPOTENCY_STORE=redis://r?db=2&ssl=True":           "IDEMPOTENCY_STORE=rediss://r:6379/2",
		"IDEMPOTENCY_STORE=redis://a:1,redis://b:2,":          "IDEMPOTENCY_STORE=redis://a:1,b:2",
		"IDEMPOTENCY_STORE=redis+sentinel://a?master_name=my": "IDEMPOTENCY_STORE=redis://a:26379?master=my",
	} {
		environ := []string{"UPSTREAM_BROKERS=a:1", set}
		c, warnings, err := Load(environ)
		if err != nil || len(warnings) > 0 || !slices.Contains(strings.Split(c.Env(environ), "\n"), want) {
			t.Errorf("%s is not read as %s: %v %q", set, want, err, warnings)
		}
	}
}

func TestDoubtfulValuesNameTheCause(t *testing.T) {
	t.Parallel()
	for set, want := range map[string]string{
		"UPSTREAM_GIVE_UP=30000": "for milliseconds write 30s", "IDEMPOTENCY_WINDOW=1M": "minutes or months", "MEMORY_BUDGET_BYTES=256m": "write 256Mi",
		"DEDUP_CACHE_BYTES=64": "write 64MiB", "MAX_CONNECTIONS=10.000": "as in 10000", "ADMIN_ADDRESS=9191": "only a port", "ADVERTISED_HOST=gate:9092": "write gate",
		"STATE_DIR=~you/state": "no shell has replaced", "STATE_DIR=off": "not a switch", "LISTEN_SASL_FILE=/": "it is a folder", "LISTEN_ADMIN_REQUESTS=Fly": `"Fly" is not a request`,
		"ADMIN_ADDRESS=https://:9191": "plain HTTP", "LISTEN_ADDRESS=SSL://localhost:1": "set LISTEN_TLS_CERT_FILE", "LISTEN_ADDRESS=SASL_PLAINTEXT://localhost:1": "set LISTEN_SASL_FILE",
		"UPSTREAM_BROKERS=https://a": "not Kafka's protocol", "UPSTREAM_BROKERS=me:s3cr3t@a:1": "can't be used", "IDEMPOTENCY_STORE_PASSWORD_FILE=$s3cr3t": "no shell has replaced",
		"IDEMPOTENCY_STORE=redis": "write redis://redis", "IDEMPOTENCY_STORE=redis://r?cluster=maybe": "neither on nor off", "IDEMPOTENCY_STORE=redis+sentinel://r/my": "?master=NAME",
		"IDEMPOTENCY_STORE=rediss://r?tls=off": "asks for TLS", "IDEMPOTENCY_STORE=redis://a:1,rediss://b:1": "different schemes",
		"IDEMPOTENCY_STORE=redis://:s3cr3t@r": "IDEMPOTENCY_STORE_PASSWORD", "IDEMPOTENCY_STORE=r:6380,password=s3cr3t": "IDEMPOTENCY_STORE_PASSWORD",
		"STAMP_EXCEPT=on": "for all topics, write *", "STAMP_EXCEPT=ALL": "for all topics, write *", "STAMP_EXCEPT=!orders": "write *,!orders",
		"STAMP_EXCEPT=^(a|b)$": "write for example a,b", "STAMP_EXCEPT=a/b": "can't be the name of a topic", "STAMP_EXCEPT=a,!b": "excludes none",
		"STAMP_EXCEPT=a,b content enforce": "write only its topics, a,b", "STAMP_EXEPT=a": "did you mean STAMP_EXCEPT?",
		"SCHEMA_REGISTRY_URL=r:8081": "write https://r:8081 or", "ADVERTISED_HOST=0.0.0.0": "their own machine", "ADVERTISED_HOST=::": "their own machine",
	} {
		environ := []string{"UPSTREAM_BROKERS=a:1", set}
		c, warnings, err := Load(environ)
		if said := fmt.Sprint(warnings, err); !strings.Contains(said, want) || strings.Contains(said+c.Values(environ), "s3cr3t") {
			t.Errorf("%s: %s; want %s", set, said, want)
		}
	}
}

// What can work as it is stays as it is, and gets a warning.
func TestDoubtfulValuesThatCanWork(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"STATE_DIR=/s # 1", "", "a part of the value"},
		{"STATE_DIR= # later", "STATE_DIR=# later", "a part of the value"},
		{"STATE_DIR=/s/$(POD)\r", "STATE_DIR=/s/$(POD)", "no shell has replaced"},
		{"IDEMPOTENCY_STORE_USER=team # 1", "", "a part of the value"},
		{"IDEMPOTENCY_STORE=redis://r:1?cluster=maybe", "IDEMPOTENCY_STORE=redis://r:1", "neither on nor off"},
		{"IDEMPOTENCY_STORE=redis://r:1/2?cluster=true", "IDEMPOTENCY_STORE=redis://r:1/2", "only database 0"},
	} {
		environ := []string{"UPSTREAM_BROKERS=a:1", "IDEMPOTENCY_STORE=redis://r:1", c[0]}
		got, warnings, err := Load(environ)
		if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], c[2]) || !strings.Contains(got.Env(environ), "\n"+cmp.Or(c[1], c[0])+"\n") {
			t.Errorf("%q: %q, %v", c[0], warnings, err)
		}
	}
}

// A value is read once, so Oncegate uses what it shows.
func TestQuotesKeepAHashSign(t *testing.T) {
	t.Parallel()
	environ := []string{`UPSTREAM_SASL_AUDIENCE="a # b"`}
	if c, _, _ := Load(environ); c.UpstreamSASLAudience != "a # b" || !strings.Contains(c.Values(environ), " a # b\n") {
		t.Errorf("%q", c.UpstreamSASLAudience)
	}
}

// A misplaced quote in a JAAS line makes the password a part of the user.
func TestPasswordInTheUserIsNotShown(t *testing.T) {
	t.Parallel()
	environ := []string{"UPSTREAM_BROKERS=a:1", "UPSTREAM_SASL_USER=me password=s3cr3t"}
	if c, _, err := Load(environ); strings.Contains(fmt.Sprint(err, c.Values(environ)), "s3cr3t") {
		t.Error("the password is shown")
	}
}

// An empty value would not win over a file of properties.
func TestNoLoginElsewhere(t *testing.T) {
	t.Parallel()
	if got := CleanElsewhere(saslMechanism, "OFF"); got != "none" {
		t.Errorf("%q", got)
	}
}

// A release kept its state in a folder that has the CR of an env file in its name.
func TestStateStaysWhereItIs(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "state\r")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	c, warnings, err := Load([]string{"UPSTREAM_BROKERS=a:1", "STATE_DIR=" + dir})
	if err != nil || c.StateDir != dir || !strings.Contains(fmt.Sprint(warnings), "move the folder") {
		t.Errorf("%q, %q, %v", c.StateDir, warnings, err)
	}
}

func TestNearNames(t *testing.T) {
	t.Parallel()
	cases := map[string]string{
		"IDEMPOTENCY_TTL": "IDEMPOTENCY_WINDOW", "LISTEN_TLS_CA_FILE": "LISTEN_TLS_CLIENT_CA_FILE", "UPSTREAM_SSL": "UPSTREAM_TLS", "UPSTREAM_TLS_ENABLED": "UPSTREAM_TLS",
		"UPSTREAM_BOOTSTRAP_SERVERS": "UPSTREAM_BROKERS", "UPSTREAM_SASL_USERNAME": "UPSTREAM_SASL_USER", "UPSTREAM_USERNAME": "UPSTREAM_SASL_USER",
		"UPSTREAM_SSL_CA_LOCATION": "UPSTREAM_TLS_CA_FILE", "UPSTREAM_CA_FILE": "UPSTREAM_TLS_CA_FILE", "IDEMPOTENCE_RULES": "IDEMPOTENCY_KEYS", "IDEMPOTENCY_KEY": "IDEMPOTENCY_KEYS",
		"IDEMPOTENCY_REDIS_URL": "IDEMPOTENCY_STORE", "DRAIN_TIMEOUT_MS": "DRAIN_TIMEOUT", "LISTEN_PORT": "LISTEN_ADDRESS", "ADVERTISED_LISTENERS": "ADVERTISED_HOST",
		"STATE_FOLDER": "STATE_DIR", "SCHEMA_REGISTRY_USERNAME": "SCHEMA_REGISTRY_USER", "LOGLEVEL": "LOG_LEVEL", "\ufeffSTATE_DIR": "STATE_DIR", "export STAMP": "STAMP",
	}
	for other := range strings.FieldsSeq(`KAFKA_BOOTSTRAP_SERVERS KAFKA_SASL_USERNAME REDIS_URL REDIS_PASSWORD SSL_CERT_FILE AWS_REGION AWS_WEB_IDENTITY_TOKEN_FILE
		KUBERNETES_SERVICE_PORT KUBERNETES_PORT_443_TCP_PORT ADMIN_SERVICE_PORT SCHEMA_REGISTRY_SERVICE_HOST SCHEMA_REGISTRY_PORT_8081_TCP_PORT SCHEMA_REGISTRY_KAFKASTORE_TOPIC
		PORT HOSTNAME USER PWD STAGE STATE STATUS XDG_STATE_HOME MAX_RETRIES MAX_SIZE MEMORY_LIMIT METRICS_PATH ADMIN_USER BROKER_ID LOG_DIR GOMEMLIMIT _`) {
		cases[other] = ""
	}
	for i := range settings {
		name := settings[i].name
		cases[strings.ToLower(name)], cases["ONCEGATE_"+name], cases[name+" "] = name, name, name
	}
	for name, meant := range cases {
		got := fmt.Sprint(unknown(map[string]string{name: "1"}))
		if meant == "" && got != "[]" || meant != "" && !strings.HasSuffix(got, "did you mean "+meant+"?]") {
			t.Errorf("%q: %s; want %s", name, got, meant)
		}
	}
	if got := unknown(map[string]string{"ADMIN_PORT": "tcp://10.0.0.1:80", "SCHEMA_REGISTRY_PORT": "tcp://10.0.0.1:8081"}); got != nil {
		t.Errorf("Kubernetes' variables: %q", got)
	}
	if _, _, err := Load([]string{"KAFKA_BOOTSTRAP_SERVERS=a:1"}); !strings.Contains(fmt.Sprint(err), "does not read KAFKA_BOOTSTRAP_SERVERS") {
		t.Error(err)
	}
}

func TestDoubtfulSecretsOfStoreAndRegistry(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("Bearer s3cr3t\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, warnings, err := loadRules("a avro:id enforce", "IDEMPOTENCY_STORE=rediss://r", `IDEMPOTENCY_STORE_PASSWORD="s3cr3t"`, "SCHEMA_REGISTRY_URL=https://r", "SCHEMA_REGISTRY_TOKEN_FILE="+file)
	if err != nil || !strings.Contains(warnings, "is in quotes") || !strings.Contains(warnings, "the word Bearer") || strings.Contains(warnings, "s3cr3t") {
		t.Errorf("%s, %v", warnings, err)
	}
}
