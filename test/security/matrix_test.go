package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/crypto/bcrypt"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/wait"
)

var (
	full = flag.Bool("full", false, "run the whole matrix, not only a few cells")
)

// cell is one row of the matrix: a kind of authentication with right, wrong, expired or
// replaced credentials.
type cell struct {
	side, way, state string
	brief            bool // also runs without -full
	play             func(t *testing.T, w *world) seen
	client, oncegate string // the results must contain these texts; | separates alternatives
}

// seen is the result of a cell: "stored" or the client's error, and the message of Oncegate.
type seen struct{ client, oncegate string }

// world is shared by all cells.
type world struct {
	kafka *kafka.Cluster
	ca    *secured.Authority
	kdc   *secured.KDC
	dir   string
	n     int
}

const (
	stored    = "stored"
	matrixTop = "security"
)

// file writes a new file and returns its path.
func (w *world) file(t *testing.T, text string) string {
	t.Helper()
	w.n++
	path := filepath.Join(w.dir, fmt.Sprint("file-", w.n))
	w.rewrite(t, path, text)
	return path
}

// rewrite replaces a file atomically, as kubelet does.
func (w *world) rewrite(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// try produces a record with a new client. It returns "stored" or the client's error.
func try(t *testing.T, g *gate.Gate, opts ...kgo.Opt) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(g.Bootstrap()), kgo.RequestRetries(0), kgo.RetryTimeout(time.Second), kgo.RecordDeliveryTimeout(15 * time.Second), kgo.DefaultProduceTopic(matrixTop),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Ping(ctx); err != nil {
		return tidy(err.Error())
	}
	if err := c.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
		return tidy(err.Error())
	}
	return stored
}

// tidy returns the first line of a text, without the parts that are different in each run.
func tidy(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return strings.ReplaceAll(varies.ReplaceAllString(line, "…"), "|", "/")
}

var varies = regexp.MustCompile(`127\.0\.0\.1:\d+(->127\.0\.0\.1:\d+)?|\d{4}-\d\d-\d\dT\S+Z|/tmp/\S+|"test CA \S+"`)

// readyz waits until /readyz has this status, and returns its text.
func readyz(t *testing.T, g *gate.Gate, status int) string {
	t.Helper()
	last := ""
	if !wait.For(wait.Limit, func() bool {
		r, err := http.Get("http://" + g.Admin + "/readyz")
		if err != nil {
			return false
		}
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		last = tidy(string(text))
		return err == nil && r.StatusCode == status && !strings.Contains(last, "has not answered yet")
	}) {
		t.Fatalf("/readyz still doesn't have the status %d: %s", status, last)
	}
	return last
}

// warning returns the last warning in Oncegate's log. It waits for it, since the client may get
// its error first.
func warning(t *testing.T, g *gate.Gate) (last string) {
	t.Helper()
	wait.For(wait.Limit, func() bool {
		for line := range strings.Lines(g.Log(t)) {
			if f := strings.SplitN(strings.TrimSpace(line), "\t", 4); len(f) >= 3 && f[1] == "warn" {
				last = tidy(f[2])
				if len(f) == 4 && strings.Contains(f[3], `"error": `) {
					_, err, _ := strings.Cut(f[3], `"error": `)
					last += ": " + tidy(strings.TrimSuffix(err, "}"))
				}
			}
		}
		return last != ""
	})
	return last
}

// upstreamCells returns the cells in which Oncegate authenticates to the brokers with right,
// wrong, expired or replaced credentials. right, wrong and expired return the credentials. They
// are written to a file, and env returns the settings that name this file.
func upstreamCells(way, listener string, brief bool, env func(t *testing.T, w *world, secret string) []string, right, wrong, expired func(t *testing.T, w *world) string, refusal string) (cells []cell) {
	launch := func(t *testing.T, w *world, content string) (*gate.Gate, string) {
		path := w.file(t, content)
		return gate.Launch(t, binary, w.kafka.Addrs(listener), "127.0.0.1", env(t, w, path)...), path
	}
	refused := func(what func(*testing.T, *world) string) func(*testing.T, *world) seen {
		return func(t *testing.T, w *world) seen {
			g, _ := launch(t, w, what(t, w))
			said := readyz(t, g, http.StatusServiceUnavailable)
			return seen{try(t, g), said}
		}
	}
	cells = append(cells,
		cell{"broker", way, "right", brief, func(t *testing.T, w *world) seen {
			g, _ := launch(t, w, right(t, w))
			said := readyz(t, g, http.StatusOK)
			return seen{try(t, g), said}
		}, stored, "ready"},
		cell{"broker", way, "wrong", brief, refused(wrong), "EOF|reset|broken pipe|closed the connection", refusal},
	)
	if expired != nil {
		cells = append(cells, cell{"broker", way, "expired", false, refused(expired), "EOF|reset|broken pipe|closed the connection", refusal})
	}
	return append(cells, cell{"broker", way, "replaced", false, func(t *testing.T, w *world) seen {
		g, path := launch(t, w, wrong(t, w))
		readyz(t, g, http.StatusServiceUnavailable)
		w.rewrite(t, path, right(t, w))
		said := readyz(t, g, http.StatusOK)
		return seen{try(t, g), said}
	}, stored, "ready"})
}

func fixed(text string) func(*testing.T, *world) string {
	return func(*testing.T, *world) string { return text }
}

// unsecured returns a token without a signature (RFC 7515).
func unsecured(life time.Duration) func(*testing.T, *world) string {
	return func(*testing.T, *world) string {
		claims := fmt.Sprintf(`{"sub":%q,"iat":%d,"exp":%d}`, secured.User, time.Now().Add(-2*time.Hour).Unix(), time.Now().Add(life).Unix())
		return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + "."
	}
}

func matrix() (cells []cell) {
	tlsTo := func(w *world, more ...string) []string {
		return append([]string{"UPSTREAM_TLS=on", "UPSTREAM_TLS_CA_FILE=" + w.ca.CAFile()}, more...)
	}
	password := func(mechanism string) func(*testing.T, *world, string) []string {
		return func(_ *testing.T, w *world, path string) []string {
			return tlsTo(w, "UPSTREAM_SASL_MECHANISM="+mechanism, "UPSTREAM_SASL_USER="+secured.User, "UPSTREAM_SASL_PASSWORD_FILE="+path)
		}
	}
	for i, m := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		cells = append(cells, upstreamCells("SASL_SSL "+m, secured.Secure, i == 2, password(m), fixed(secured.Secret), fixed("wrong"), nil, "the broker refuses the credentials")...)
	}
	cells = append(cells, upstreamCells("SASL_SSL OAUTHBEARER", secured.Secure, false, func(_ *testing.T, w *world, path string) []string {
		return tlsTo(w, "UPSTREAM_SASL_MECHANISM=OAUTHBEARER", "UPSTREAM_SASL_TOKEN_FILE="+path)
	}, unsecured(time.Hour), fixed("rubbish"), unsecured(-time.Hour), "the broker refuses the credentials")...)
	keytab := func(user string) func(*testing.T, *world) string {
		return func(t *testing.T, w *world) string {
			return read(t, w.kdc.Keytab(user))
		}
	}
	cells = append(cells, upstreamCells("SASL_PLAINTEXT GSSAPI", secured.Kerberos, false, func(_ *testing.T, w *world, path string) []string {
		return []string{"UPSTREAM_SASL_MECHANISM=GSSAPI", "UPSTREAM_SASL_USER=" + secured.User, "UPSTREAM_SASL_KERBEROS_REALM=" + secured.Realm, "UPSTREAM_SASL_KERBEROS_CONFIG_FILE=" + w.kdc.ConfigFile(), "UPSTREAM_SASL_KERBEROS_KEYTAB_FILE=" + path}
	}, keytab(secured.User), keytab("mallory"), nil, "check UPSTREAM_SASL_USER, its key")...)
	pair := func(ca func(*testing.T, *world) *secured.Authority, life time.Duration) func(*testing.T, *world) string {
		return func(t *testing.T, w *world) string {
			cert, key := ca(t, w).Issue(t, fmt.Sprint("client-", time.Now().UnixNano()), time.Now().Add(life))
			return read(t, cert) + read(t, key)
		}
	}
	own := func(_ *testing.T, w *world) *secured.Authority { return w.ca }
	other := func(t *testing.T, _ *world) *secured.Authority { return secured.NewAuthority(t) }
	cells = append(cells, upstreamCells("mTLS", secured.Mutual, true, func(_ *testing.T, w *world, path string) []string {
		return tlsTo(w, "UPSTREAM_TLS_CERT_FILE="+path, "UPSTREAM_TLS_KEY_FILE="+path)
	}, pair(own, time.Hour), pair(other, time.Hour), pair(own, -time.Minute), "TLS|client certificate|certificate")...)
	return append(cells, clientCells()...)
}

// clientCells returns the cells in which clients authenticate, to Oncegate or through it to the
// brokers.
func clientCells() []cell {
	front := func(t *testing.T, w *world, env ...string) *gate.Gate {
		return gate.Start(t, binary, w.kafka.Addrs(secured.Secure), "127.0.0.1", append(upstreamPlain(w.ca), env...)...)
	}
	dialTLS := func(ca *secured.Authority, pairs ...tls.Certificate) kgo.Opt {
		pool := x509.NewCertPool()
		pool.AddCert(ca.Cert)
		return kgo.DialTLSConfig(&tls.Config{RootCAs: pool, Certificates: pairs})
	}
	clientPair := func(t *testing.T, ca *secured.Authority, life time.Duration) tls.Certificate {
		p, err := tls.LoadX509KeyPair(ca.Issue(t, fmt.Sprint("app-", time.Now().UnixNano()), time.Now().Add(life)))
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	server := func(t *testing.T, w *world, ca *secured.Authority, life time.Duration) string {
		cert, key := ca.Issue(t, fmt.Sprint("gate-", time.Now().UnixNano()), time.Now().Add(life), "127.0.0.1")
		return w.file(t, read(t, cert)+read(t, key))
	}
	withTLS := func(path string, more ...string) []string {
		return append([]string{"LISTEN_TLS_CERT_FILE=" + path, "LISTEN_TLS_KEY_FILE=" + path}, more...)
	}
	cells := []cell{
		{"client", "TLS", "right", true, func(t *testing.T, w *world) seen {
			g := front(t, w, withTLS(server(t, w, w.ca, time.Hour))...)
			return seen{try(t, g, dialTLS(w.ca)), ""}
		}, stored, ""},
		{"client", "TLS", "wrong", false, func(t *testing.T, w *world) seen {
			g := front(t, w, withTLS(server(t, w, secured.NewAuthority(t), time.Hour))...)
			return seen{try(t, g, dialTLS(w.ca)), warning(t, g)}
		}, "unknown authority", "TLS handshake failed"},
		{"client", "TLS", "expired", false, func(t *testing.T, w *world) seen {
			g := front(t, w, withTLS(server(t, w, w.ca, -time.Minute))...)
			atStart := warning(t, g) // the failed handshake adds another
			return seen{try(t, g, dialTLS(w.ca)), atStart}
		}, "expired", "LISTEN_TLS_CERT_FILE has expired"},
		{"client", "TLS", "replaced", false, func(t *testing.T, w *world) seen {
			path := server(t, w, secured.NewAuthority(t), time.Hour)
			g := front(t, w, withTLS(path)...)
			w.rewrite(t, path, read(t, server(t, w, w.ca, time.Hour)))
			return seen{try(t, g, dialTLS(w.ca)), ""}
		}, stored, ""},
		{"client", "mTLS", "right", false, func(t *testing.T, w *world) seen {
			g := front(t, w, withTLS(server(t, w, w.ca, time.Hour), "LISTEN_TLS_CLIENT_CA_FILE="+w.ca.CAFile())...)
			return seen{try(t, g, dialTLS(w.ca, clientPair(t, w.ca, time.Hour))), ""}
		}, stored, ""},
		{"client", "mTLS", "wrong", true, func(t *testing.T, w *world) seen {
			g := front(t, w, withTLS(server(t, w, w.ca, time.Hour), "LISTEN_TLS_CLIENT_CA_FILE="+w.ca.CAFile())...)
			return seen{try(t, g, dialTLS(w.ca, clientPair(t, secured.NewAuthority(t), time.Hour))), warning(t, g)}
		}, "certificate|reset|EOF", "TLS handshake failed"},
		{"client", "mTLS", "expired", false, func(t *testing.T, w *world) seen {
			g := front(t, w, withTLS(server(t, w, w.ca, time.Hour), "LISTEN_TLS_CLIENT_CA_FILE="+w.ca.CAFile())...)
			return seen{try(t, g, dialTLS(w.ca, clientPair(t, w.ca, -time.Minute))), warning(t, g)}
		}, "certificate|reset|EOF", "expired"},
		{"client", "mTLS", "replaced", false, func(t *testing.T, w *world) seen {
			next := secured.NewAuthority(t)
			ca := w.file(t, read(t, w.ca.CAFile()))
			g := front(t, w, withTLS(server(t, w, w.ca, time.Hour), "LISTEN_TLS_CLIENT_CA_FILE="+ca)...)
			w.rewrite(t, ca, read(t, next.CAFile()))
			if got := try(t, g, dialTLS(w.ca, clientPair(t, w.ca, time.Hour))); got == stored {
				t.Error("a certificate of the previous authority is still accepted")
			}
			return seen{try(t, g, dialTLS(w.ca, clientPair(t, next, time.Hour))), ""}
		}, stored, ""},
	}
	as := func(mechanism, password string) kgo.Opt {
		auth := scram.Auth{User: "app", Pass: password}
		switch mechanism {
		case "PLAIN":
			return kgo.SASL(plain.Auth{User: "app", Pass: password}.AsMechanism())
		case "SCRAM-SHA-256":
			return kgo.SASL(auth.AsSha256Mechanism())
		}
		return kgo.SASL(auth.AsSha512Mechanism())
	}
	hashed := func(t *testing.T, password string) string {
		b, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	for _, way := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN, bcrypt"} {
		mechanism, bcrypted := strings.CutSuffix(way, ", bcrypt")
		line := func(t *testing.T, password string) string {
			if bcrypted {
				password = hashed(t, password)
			}
			return "app:" + password + "\n"
		}
		name := "file: " + way
		cells = append(cells,
			cell{"client", name, "right", way == "SCRAM-SHA-256", func(t *testing.T, w *world) seen {
				g := front(t, w, "LISTEN_SASL_FILE="+w.file(t, line(t, "secret")))
				return seen{try(t, g, as(mechanism, "secret")), ""}
			}, stored, ""},
			cell{"client", name, "wrong", way == "PLAIN", func(t *testing.T, w *world) seen {
				g := front(t, w, "LISTEN_SASL_FILE="+w.file(t, line(t, "secret")))
				return seen{try(t, g, as(mechanism, "wrong")), warning(t, g)}
			}, "refused by Oncegate, not by the broker", "refused a client"},
			cell{"client", name, "replaced", false, func(t *testing.T, w *world) seen {
				path := w.file(t, line(t, "secret"))
				g := front(t, w, "LISTEN_SASL_FILE="+path)
				w.rewrite(t, path, line(t, "another"))
				if got := try(t, g, as(mechanism, "secret")); got == stored {
					t.Error("the previous password is still accepted")
				}
				return seen{try(t, g, as(mechanism, "another")), ""}
			}, stored, ""})
	}
	cells = append(cells,
		cell{"client", "file: PLAIN", "none", false, func(t *testing.T, w *world) seen {
			g := front(t, w, "LISTEN_SASL_FILE="+w.file(t, "app:secret\n"))
			return seen{try(t, g), warning(t, g)}
		}, "EOF|reset|broken pipe|closed the connection", "ILLEGAL_SASL_STATE"},
		cell{"client", "none, but the client has SASL", "—", true, func(t *testing.T, w *world) seen {
			g := front(t, w)
			return seen{try(t, g, as("PLAIN", "secret")), warning(t, g)}
		}, "ILLEGAL_SASL_STATE", "Oncegate itself logs in to the brokers (UPSTREAM_SASL_MECHANISM)"},
		cell{"client", "file, brokers ask for SASL, no credentials for them", "—", false, func(t *testing.T, w *world) seen {
			g := gate.Launch(t, binary, w.kafka.Addrs(secured.SASL), "127.0.0.1", "LISTEN_SASL_FILE="+w.file(t, "app:secret\n"))
			said := readyz(t, g, http.StatusServiceUnavailable)
			return seen{try(t, g, as("PLAIN", "secret")), said}
		}, "EOF|reset|broken pipe|closed the connection", "set UPSTREAM_SASL_MECHANISM"})
	return append(cells, passedCells()...)
}

// passedCells returns the cells in which clients authenticate to the brokers through Oncegate.
func passedCells() (cells []cell) {
	through := func(t *testing.T, w *world) *gate.Gate {
		return gate.Start(t, binary, w.kafka.Addrs(secured.SASL), "127.0.0.1")
	}
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-512"} {
		as := func(user, password string) kgo.Opt {
			if mechanism == "PLAIN" {
				return kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism())
			}
			return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())
		}
		name := "passed on: " + mechanism
		cells = append(cells,
			cell{"client", name, "right", false, func(t *testing.T, w *world) seen {
				g := through(t, w)
				return seen{try(t, g, as(secured.User, secured.Secret)), readyz(t, g, http.StatusOK)}
			}, stored, "clients log in to Kafka by themselves"},
			cell{"client", name, "wrong", mechanism == "PLAIN", func(t *testing.T, w *world) seen {
				g := through(t, w)
				return seen{try(t, g, as(secured.User, "wrong")), readyz(t, g, http.StatusOK)}
			}, "Authentication failed", "clients log in to Kafka by themselves"})
		if mechanism == "PLAIN" { // its users are in the brokers' configuration, so they can't change
			continue
		}
		cells = append(cells, cell{"client", name, "replaced", false, func(t *testing.T, w *world) seen {
			g := through(t, w)
			secured.SetScram(t, w.kafka, kadm.ScramSha512, "rotating", "first")
			before := eventuallyStored(t, g, as("rotating", "first"))
			secured.SetScram(t, w.kafka, kadm.ScramSha512, "rotating", "second")
			after := eventuallyStored(t, g, as("rotating", "second"))
			if before != stored {
				return seen{before, ""}
			}
			return seen{after, readyz(t, g, http.StatusOK)}
		}, stored, "clients log in to Kafka by themselves"})
	}
	return append(cells, cell{"client", "passed on: GSSAPI", "right", false, func(t *testing.T, w *world) seen {
		g := gate.Start(t, binary, w.kafka.Addrs(secured.Kerberos), "127.0.0.1")
		cfg := saramaConfig(sarama.SASLTypeGSSAPI, sarama.SASLHandshakeV1, "")
		cfg.Net.SASL.GSSAPI = sarama.GSSAPIConfig{
			AuthType: sarama.KRB5_KEYTAB_AUTH, KeyTabPath: w.kdc.Keytab(secured.User), KerberosConfigPath: w.kdc.ConfigFile(),
			ServiceName: "kafka", Username: secured.User, Realm: secured.Realm, DisablePAFXFAST: true,
		}
		p, err := sarama.NewSyncProducer([]string{g.Bootstrap()}, cfg)
		if err != nil {
			return seen{tidy(err.Error()), warning(t, g)}
		}
		defer p.Close()
		if _, _, err := p.SendMessage(&sarama.ProducerMessage{Topic: matrixTop, Value: sarama.StringEncoder("x")}); err != nil {
			return seen{tidy(err.Error()), warning(t, g)}
		}
		return seen{stored, readyz(t, g, http.StatusOK)}
	}, stored, "clients log in to Kafka by themselves"})
}

// eventuallyStored calls try until a record is stored: it takes some time until every broker
// knows a new password.
func eventuallyStored(t *testing.T, g *gate.Gate, opts ...kgo.Opt) (got string) {
	wait.For(wait.Limit, func() bool { got = try(t, g, opts...); return got == stored })
	return got
}

// testMatrix runs the cells.
func testMatrix(t *testing.T, w *world) {
	w.kafka.CreateTopic(t, matrixTop, 1, nil)
	w.dir = t.TempDir()
	for _, c := range matrix() {
		if !*full && !c.brief || w.kdc == nil && strings.Contains(c.way, "GSSAPI") {
			continue
		}
		t.Run(c.side+"/"+c.way+"/"+c.state, func(t *testing.T) {
			got := c.play(t, w)
			if !anyOf(got.client, c.client) || !anyOf(got.oncegate, c.oncegate) {
				t.Errorf("client: %s\nOncegate: %s\nwant texts with %q and %q", got.client, got.oncegate, c.client, c.oncegate)
			}
			t.Logf("client: %s; Oncegate: %s", got.client, got.oncegate)
		})
	}
}

// anyOf reports whether text contains one of the alternatives, which are separated by |.
func anyOf(text, alternatives string) bool {
	for a := range strings.SplitSeq(alternatives, "|") {
		if strings.Contains(text, a) {
			return true
		}
	}
	return false
}
