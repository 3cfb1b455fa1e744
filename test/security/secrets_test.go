package security

import (
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/crypto/bcrypt"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Settings that name a file. The files of secretFiles contain secrets, those of publicFiles
// don't. A new setting must be added to one of the lists.
var (
	secretFiles = []string{
		"UPSTREAM_TLS_KEY_FILE", "UPSTREAM_SASL_PASSWORD_FILE", "UPSTREAM_SASL_CLIENT_SECRET_FILE",
		"UPSTREAM_SASL_KERBEROS_KEYTAB_FILE", "UPSTREAM_SASL_KERBEROS_CCACHE_FILE", "LISTEN_TLS_KEY_FILE", "LISTEN_SASL_FILE",
		"IDEMPOTENCY_STORE_PASSWORD_FILE", "IDEMPOTENCY_STORE_TLS_KEY_FILE",
		"SCHEMA_REGISTRY_PASSWORD_FILE", "SCHEMA_REGISTRY_TLS_KEY_FILE", "UPSTREAM_PROPERTIES_FILE",
		"UPSTREAM_TLS_KEY_PASSWORD_FILE", "LISTEN_TLS_KEY_PASSWORD_FILE", "IDEMPOTENCY_STORE_TLS_KEY_PASSWORD_FILE", "SCHEMA_REGISTRY_TLS_KEY_PASSWORD_FILE",
	}
	publicFiles = []string{
		"UPSTREAM_TLS_CA_FILE", "UPSTREAM_TLS_CERT_FILE", "UPSTREAM_SASL_KERBEROS_CONFIG_FILE", "UPSTREAM_SASL_OAUTH_CA_FILE",
		"LISTEN_TLS_CERT_FILE", "LISTEN_TLS_CLIENT_CA_FILE", "IDEMPOTENCY_KEYS_FILE",
		"IDEMPOTENCY_STORE_TLS_CA_FILE", "IDEMPOTENCY_STORE_TLS_CERT_FILE", "SCHEMA_REGISTRY_TLS_CA_FILE", "SCHEMA_REGISTRY_TLS_CERT_FILE",
	}
)

// secretSettings returns all settings that contain a secret or name a file with one.
func secretSettings(t *testing.T) (names []string) {
	t.Helper()
	for field := range reflect.TypeFor[config.Config]().Fields() {
		field := field
		name := field.Tag.Get("env")
		switch field.Type {
		case reflect.TypeFor[config.Secret]():
			names = append(names, name)
		case reflect.TypeFor[config.File]():
			if slices.Contains(secretFiles, name) == slices.Contains(publicFiles, name) {
				t.Errorf("%s names a file: add it to secretFiles or to publicFiles in this test", name)
			}
			if slices.Contains(secretFiles, name) {
				names = append(names, name)
			}
		default:
			for _, word := range []string{"PASSWORD", "SECRET", "TOKEN"} {
				if strings.Contains(name, word) {
					t.Errorf("%s seems to contain a secret, but its type is %s, not Secret", name, field.Type)
				}
			}
		}
	}
	return names
}

// marks creates secrets that occur nowhere else, and searches texts for them.
type marks struct {
	dir  string
	made []string
}

func (m *marks) secret() string {
	s := fmt.Sprintf("dontTellMe%dX%d", len(m.made), time.Now().UnixNano()%1e6)
	m.made = append(m.made, s)
	return s
}

// file writes a file and returns its path.
func (m *marks) file(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(m.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// keyFile adds each line of a private key to the secrets. It returns path.
func (m *marks) keyFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); len(line) > 16 && !strings.HasPrefix(line, "-----") {
			m.made = append(m.made, line)
		}
	}
	return path
}

func (m *marks) mustNotBeIn(t *testing.T, what, text string) {
	t.Helper()
	for _, s := range m.made {
		for form, secret := range map[string]string{
			"": s, " in base64": base64.StdEncoding.EncodeToString([]byte(s)), " escaped for a URL": url.QueryEscape(s),
			" in hexadecimal": fmt.Sprintf("%x", s),
		} {
			if at := strings.Index(text, secret); at >= 0 {
				t.Errorf("%s contains a secret%s: …%s…", what, form, text[max(0, at-200):min(len(text), at+len(secret)+60)])
			}
		}
	}
}

// leakCase is a run of Oncegate with secrets that don't work.
type leakCase struct {
	name  string
	stops bool // Oncegate must refuse to start
	env   func(t *testing.T, m *marks) map[string]string
	play  func(t *testing.T, m *marks, env map[string]string, addr string) // connects clients; may be nil
}

// everything is the case that sets all secrets at once. Such a configuration has many errors.
const everything = "everything at once"

// No page, log or message contains a secret, whatever fails.
func TestSecretsDoNotLeak(t *testing.T) {
	ca := secured.NewAuthority(t)
	opts := []kfake.Opt{kfake.NumBrokers(1), kfake.EnableSASL()}
	for _, m := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		opts = append(opts, kfake.Superuser(m, "alice", "another"))
	}
	refusing, err := kfake.NewCluster(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(refusing.Close)
	open, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(open.Close)
	at := func(k *kfake.Cluster) string { return strings.Join(k.ListenAddrs(), ",") }
	// An identity provider whose error messages repeat the whole request.
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.ParseForm()
		user, password, _ := r.BasicAuth()
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprintf(w, `{"error":"invalid_client","error_description":%q}`, fmt.Sprint(r.Form, user, password, r.Header, r.URL))
	}))
	t.Cleanup(echo.Close)
	// A Schema Registry that does the same. Each case has a path of its own.
	var asked sync.Map
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path, _, ok := strings.Cut(r.URL.Path, "/schemas/"); ok {
			asked.Store(path, true)
		}
		user, password, _ := r.BasicAuth()
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprintf(w, `{"error_code":401,"message":%q}`, fmt.Sprint(user, password, r.Header))
	}))
	t.Cleanup(registry.Close)
	withRegistry := func(path string, env map[string]string) map[string]string {
		maps.Copy(env, map[string]string{"UPSTREAM_BROKERS": at(open), "IDEMPOTENCY_KEYS": "orders avro:id observe", "SCHEMA_REGISTRY_URL": registry.URL + path})
		return env
	}
	sendAvro := func(t *testing.T, _ *marks, env map[string]string, addr string) {
		client, err := kgo.NewClient(kgo.SeedBrokers(addr))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte{0, 0, 0, 0, 1, 2}}).FirstErr(); err != nil {
			t.Error(err)
		}
		if _, ok := asked.Load(strings.TrimPrefix(env["SCHEMA_REGISTRY_URL"], registry.URL)); !ok {
			t.Error("the registry was not asked for a schema")
		}
	}
	store := redis.Start(t, "--requirepass", "another")
	// withStores names stores on every side, with wrong passwords. setKey sets that of a key.
	withStores := func(setKey func(env map[string]string, prefix string), m *marks) map[string]string {
		env := map[string]string{"UPSTREAM_BROKERS": at(open), "UPSTREAM_TLS": "on", "UPSTREAM_TLS_STORE_PASSWORD": m.secret(),
			"IDEMPOTENCY_KEYS": "orders avro:id observe", "IDEMPOTENCY_STORE": "rediss://" + store.Addr, "SCHEMA_REGISTRY_URL": "https://127.0.0.1:1"}
		for prefix, file := range map[string]string{"UPSTREAM_TLS": "keys.jks", "LISTEN_TLS": "openssl.p12", "IDEMPOTENCY_STORE_TLS": "bundle.pem", "SCHEMA_REGISTRY_TLS": "legacy.p12"} {
			trusted := strings.Replace(prefix+"_CA", "LISTEN_TLS", "LISTEN_TLS_CLIENT", 1)
			env[prefix+"_CERT_FILE"], env[trusted+"_FILE"], env[trusted+"_PASSWORD"] = made+file, made+"trust.p12", m.secret()
			setKey(env, prefix)
		}
		return env
	}

	cases := []leakCase{
		{"PLAIN", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "PLAIN", "UPSTREAM_SASL_USER": "alice", "UPSTREAM_SASL_PASSWORD": m.secret()}
		}, nil},
		{"SCRAM", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "SCRAM-SHA-512", "UPSTREAM_SASL_USER": "alice", "UPSTREAM_SASL_PASSWORD_FILE": m.file(t, "password", m.secret()+"\n")}
		}, nil},
		{"token file", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "OAUTHBEARER", "UPSTREAM_SASL_TOKEN_FILE": m.file(t, "token", m.secret())}
		}, nil},
		{"missing token file", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "OAUTHBEARER", "UPSTREAM_SASL_TOKEN_FILE": filepath.Join(m.dir, "nowhere")}
		}, nil},
		{"token command", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "OAUTHBEARER", "UPSTREAM_SASL_TOKEN_COMMAND": "cat " + m.file(t, "printed", m.secret()) + " /" + m.secret()}
		}, nil},
		{"token endpoint", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "OAUTHBEARER", "UPSTREAM_SASL_TOKEN_URL": echo.URL + "/" + m.secret(), "UPSTREAM_SASL_CLIENT_ID": "oncegate", "UPSTREAM_SASL_CLIENT_SECRET": m.secret() + "&+%"}
		}, nil},
		{"token endpoint, secret in a file", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "OAUTHBEARER", "UPSTREAM_SASL_TOKEN_URL": "http://127.0.0.1:1/" + m.secret() + "?x=" + m.secret(), "UPSTREAM_SASL_CLIENT_ID": "oncegate", "UPSTREAM_SASL_CLIENT_SECRET_FILE": m.file(t, "secret", m.secret())}
		}, nil},
		{"token endpoint, password of its CA", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "OAUTHBEARER", "UPSTREAM_SASL_TOKEN_URL": "https://127.0.0.1:1/token",
				"UPSTREAM_SASL_CLIENT_ID": "oncegate", "UPSTREAM_SASL_CLIENT_SECRET": m.secret(),
				"UPSTREAM_SASL_OAUTH_CA_FILE": made + "trust.p12", "UPSTREAM_SASL_OAUTH_CA_PASSWORD": m.secret()}
		}, nil},
		{"keytab", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "GSSAPI", "UPSTREAM_SASL_USER": "alice", "UPSTREAM_SASL_KERBEROS_REALM": "TEST",
				"UPSTREAM_SASL_KERBEROS_CONFIG_FILE": m.file(t, "krb5.conf", "[realms]\nTEST = {\n kdc = 127.0.0.1:1\n}\n"), "UPSTREAM_SASL_KERBEROS_KEYTAB_FILE": m.file(t, "keytab", "\x05\x02"+m.secret())}
		}, nil},
		{"credential cache", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(refusing), "UPSTREAM_SASL_MECHANISM": "GSSAPI", "UPSTREAM_SASL_USER": "alice", "UPSTREAM_SASL_KERBEROS_REALM": "TEST",
				"UPSTREAM_SASL_KERBEROS_CONFIG_FILE": m.file(t, "krb5.conf", "[libdefaults]\n"), "UPSTREAM_SASL_KERBEROS_CCACHE_FILE": m.file(t, "ccache", "\x05\x04"+m.secret())}
		}, nil},
		{"TLS keys", false, func(t *testing.T, m *marks) map[string]string {
			cert, key := ca.Issue(t, "gate", time.Now().Add(time.Hour), "127.0.0.1")
			m.keyFile(t, key)
			return map[string]string{"UPSTREAM_BROKERS": at(open), "UPSTREAM_TLS": "on", "UPSTREAM_TLS_CERT_FILE": cert, "UPSTREAM_TLS_KEY_FILE": key, "LISTEN_TLS_CERT_FILE": cert, "LISTEN_TLS_KEY_FILE": key}
		}, nil},
		{"invalid TLS key", true, func(t *testing.T, m *marks) map[string]string {
			cert, _ := ca.Issue(t, "broken", time.Now().Add(time.Hour))
			key := m.file(t, "key.pem", "-----BEGIN PRIVATE KEY-----\n"+m.secret()+"\n-----END PRIVATE KEY-----\n"+m.secret())
			return map[string]string{"UPSTREAM_BROKERS": at(open), "UPSTREAM_TLS": "on", "UPSTREAM_TLS_CERT_FILE": cert, "UPSTREAM_TLS_KEY_FILE": key, "LISTEN_TLS_CERT_FILE": cert, "LISTEN_TLS_KEY_FILE": key}
		}, nil},
		{"passwords of stores", true, func(t *testing.T, m *marks) map[string]string {
			return withStores(func(env map[string]string, prefix string) { env[prefix+"_KEY_PASSWORD"] = m.secret() }, m)
		}, nil},
		{"passwords of stores, in files", true, func(t *testing.T, m *marks) map[string]string {
			return withStores(func(env map[string]string, prefix string) {
				env[prefix+"_KEY_PASSWORD_FILE"] = m.file(t, prefix, `"`+m.secret()+`"`)
			}, m)
		}, nil},
		{"properties", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_PROPERTIES_FILE": m.file(t, "client.properties", "bootstrap.servers="+at(refusing)+"\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
				"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username='alice' password='"+m.secret()+"';\nbasic.auth.user.info="+m.secret())}
		}, nil},
		{"properties with a key", false, func(t *testing.T, m *marks) map[string]string {
			cert, key := ca.Issue(t, "inline", time.Now().Add(time.Hour))
			inline := func(path string) string { return strings.ReplaceAll(read(t, path), "\n", " \\\n") + "\n" }
			return map[string]string{"UPSTREAM_PROPERTIES_FILE": m.file(t, "client.properties", "bootstrap.servers="+echo.Listener.Addr().String()+"\nsecurity.protocol=SSL\n"+
				"ssl.keystore.certificate.chain="+inline(cert)+"ssl.keystore.key="+inline(m.keyFile(t, key)))}
		}, nil},
		{"invalid properties", true, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_PROPERTIES_FILE": m.file(t, "client.properties", "bootstrap.servers=a:1,\\\nsasl.password="+m.secret()+"\nsecurity.protocol=SASL_SSL\n"+
				"ssl.engine.id="+m.secret()+"\nsasl.jaas.config=x required\npassword='"+m.secret()+"';\n"+m.secret())}
		}, nil},
		{"users", false, func(t *testing.T, m *marks) map[string]string {
			hash, err := bcrypt.GenerateFromPassword([]byte(m.secret()), bcrypt.MinCost)
			if err != nil {
				t.Fatal(err)
			}
			m.made = append(m.made, string(hash))
			return map[string]string{"UPSTREAM_BROKERS": at(open), "LISTEN_SASL_FILE": m.file(t, "users", "alice:"+m.secret()+"\nbob:"+string(hash)+"\n")}
		}, func(t *testing.T, m *marks, env map[string]string, addr string) {
			hashed, plain := m.made[0], m.made[2]
			for _, as := range [][2]string{{"alice", plain}, {"bob", hashed}, {"alice", hashed}, {"mallory", m.secret()}} {
				logInRaw(t, addr, as[0], as[1])
			}
			m.file(t, "users", "alice:"+m.secret()+"\nalice:"+m.secret()+"\n") // invalid: alice has two passwords
			logInRaw(t, addr, "alice", plain)
		}},
		{"invalid users", true, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(open), "LISTEN_SASL_FILE": m.file(t, "users", "alice:{SHA}"+m.secret()+"\n")}
		}, nil},
		{"store of keys", false, func(t *testing.T, m *marks) map[string]string {
			return map[string]string{"UPSTREAM_BROKERS": at(open), "IDEMPOTENCY_KEYS": "* header:id enforce", "IDEMPOTENCY_STORE": "redis://" + store.Addr, "IDEMPOTENCY_STORE_USER": "alice", "IDEMPOTENCY_STORE_PASSWORD": m.secret()}
		}, nil},
		{"store of keys, secrets in files", false, func(t *testing.T, m *marks) map[string]string {
			cert, key := ca.Issue(t, "store", time.Now().Add(time.Hour), "127.0.0.1")
			return map[string]string{"UPSTREAM_BROKERS": at(open), "IDEMPOTENCY_KEYS": "* header:id enforce", "IDEMPOTENCY_STORE": "rediss://" + store.Addr,
				"IDEMPOTENCY_STORE_PASSWORD_FILE": m.file(t, "password", m.secret()), "IDEMPOTENCY_STORE_TLS_CERT_FILE": cert, "IDEMPOTENCY_STORE_TLS_KEY_FILE": m.keyFile(t, key)}
		}, nil},
		{"registry", false, func(t *testing.T, m *marks) map[string]string {
			return withRegistry("/a", map[string]string{"SCHEMA_REGISTRY_USER": "alice", "SCHEMA_REGISTRY_PASSWORD": m.secret()})
		}, sendAvro},
		{"registry, secrets in files", false, func(t *testing.T, m *marks) map[string]string {
			cert, key := ca.Issue(t, "registry", time.Now().Add(time.Hour), "127.0.0.1")
			env := withRegistry("", map[string]string{"SCHEMA_REGISTRY_USER": "alice", "SCHEMA_REGISTRY_PASSWORD_FILE": m.file(t, "password", m.secret()),
				"SCHEMA_REGISTRY_TLS_CERT_FILE": cert, "SCHEMA_REGISTRY_TLS_KEY_FILE": m.keyFile(t, key)})
			env["SCHEMA_REGISTRY_URL"] = strings.Replace(registry.URL, "http", "https", 1) // the handshake fails
			return env
		}, nil},
		{"registry, token", false, func(t *testing.T, m *marks) map[string]string {
			return withRegistry("/b", map[string]string{"SCHEMA_REGISTRY_TOKEN_FILE": m.file(t, "token", m.secret())})
		}, sendAvro},
		{everything, true, func(t *testing.T, m *marks) map[string]string {
			env := map[string]string{"UPSTREAM_BROKERS": at(open), "UPSTREAM_SASL_MECHANISM": "PLAIN", "UPSTREAM_SASL_PASWORD": m.secret(), "LISTEN_SASL_FIL": m.secret()}
			for _, name := range secretSettings(t) {
				if slices.Contains(secretFiles, name) {
					env[name] = m.file(t, name, m.secret())
				} else {
					env[name] = "http://user:" + m.secret() + "@host\n"
				}
			}
			return env
		}, nil},
	}
	var mu sync.Mutex
	tried := make(map[string]bool)
	t.Run("cases", func(t *testing.T) {
		for _, c := range cases {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				m := &marks{dir: t.TempDir()}
				env := c.env(t, m)
				if c.name != everything {
					mu.Lock()
					for name := range env {
						tried[name] = true
					}
					mu.Unlock()
				}
				c.run(t, m, env)
			})
		}
	})
	for _, name := range secretSettings(t) {
		if !tried[name] {
			t.Errorf("%s contains a secret, but no case of this test sets it", name)
		}
	}
}

// logInRaw authenticates with PLAIN and then requests metadata. It ignores errors.
func logInRaw(t *testing.T, addr, user, password string) {
	t.Helper()
	c, err := raw.Dial(addr, wait.Limit)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	shake := kmsg.NewPtrSASLHandshakeRequest()
	shake.Version, shake.Mechanism = 1, "PLAIN"
	c.Ask(shake)
	auth := kmsg.NewPtrSASLAuthenticateRequest()
	auth.Version, auth.SASLAuthBytes = 2, []byte("\x00"+user+"\x00"+password)
	c.Ask(auth)
	c.Ask(kmsg.NewPtrMetadataRequest())
}

func (c *leakCase) run(t *testing.T, m *marks, env map[string]string) {
	first, err := kafka.FreePorts(4)
	if err != nil {
		t.Fatal(err)
	}
	addr, admin := fmt.Sprintf("127.0.0.1:%d", first), fmt.Sprintf("127.0.0.1:%d", first+3)
	maps.Copy(env, map[string]string{
		"LISTEN_ADDRESS": addr, "BROKER_LISTEN_BASE": fmt.Sprint(first + 1), "BROKER_LISTEN_COUNT": "2", "ADMIN_ADDRESS": admin,
		"LOG_LEVEL": "debug", "UPSTREAM_DIAL_TIMEOUT": "3s",
	})
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(binary, args...)
		cmd.Env = os.Environ()
		for name, value := range env {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
		return cmd
	}
	commands := []string{"config", "check kafka"}
	if c.name == everything {
		commands = append(commands, "help", "check", "protocol", "version", "nonsense")
	}
	if env["UPSTREAM_PROPERTIES_FILE"] != "" {
		commands = append(commands, "config --env", "audit --topic orders")
	}
	for _, name := range commands {
		out, _ := command(strings.Fields(name)...).CombinedOutput()
		m.mustNotBeIn(t, "oncegate "+name, string(out))
	}
	log, err := os.Create(filepath.Join(m.dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := command()
	cmd.Stdout, cmd.Stderr = log, log
	p, err := process.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	if c.stops {
		if !wait.For(wait.Limit, func() bool { return !p.Running() }) {
			t.Error("Oncegate still runs; it must refuse this configuration")
		}
	} else {
		c.look(t, m, env, addr, admin)
		p.Terminate(15 * time.Second)
	}
	text, err := os.ReadFile(log.Name())
	if err != nil || len(text) == 0 {
		t.Fatalf("Oncegate logged nothing (%v)", err)
	}
	m.mustNotBeIn(t, "the log", string(text))
	if testing.Verbose() {
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, "warn") || strings.Contains(line, "error") || c.stops {
				t.Log(strings.TrimSpace(line))
			}
		}
	}
}

// look waits until Oncegate has tried to reach a broker, causes more errors, and searches all
// pages for secrets.
func (c *leakCase) look(t *testing.T, m *marks, env map[string]string, addr, admin string) {
	page := func(path string) (string, error) {
		client := http.Client{Timeout: wait.Limit}
		r, err := client.Get("http://" + admin + path)
		if err != nil {
			return "", err
		}
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		return string(text), err
	}
	wait.Until(t, "/readyz knows whether Kafka answers", func() bool {
		text, err := page("/readyz")
		return err == nil && !strings.Contains(text, "has not answered yet")
	})
	if c.play != nil {
		c.play(t, m, env, addr)
	}
	// Send an invalid request.
	if conn, err := net.DialTimeout("tcp", addr, 5*time.Second); err == nil {
		conn.SetDeadline(time.Now().Add(5 * time.Second))
		conn.Write([]byte("\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x01\xff\xff"))
		conn.Read(make([]byte, 1024))
		conn.Close()
	}
	for _, path := range []string{"/", "/livez", "/readyz", "/metrics", "/config", "/debug/pprof/", "/debug/pprof/cmdline", "/debug/pprof/goroutine?debug=2", "/debug/vars"} {
		text, err := page(path)
		if err != nil {
			t.Error(err)
		}
		m.mustNotBeIn(t, path, text)
	}
}
